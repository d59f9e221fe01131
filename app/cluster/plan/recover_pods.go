package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/running"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

// No pod may run twice, so a recovery ends the strays first: the pods that the chosen data lacks, has on another node, or
// will delete. A kubelet would start them again as long as it remembers them, or as soon as an API server with other
// data answers it. So the kubelet of a node with strays stops, and starts again only when no such server is left.

// isLive reports whether the chosen data is in use already, and so changes during the run.
func (r *recoverer) isLive() bool {
	if r.rebuild == fromSnapshot {
		return false
	}
	return r.Spec.Cluster.Datastore != nil || r.kept.Quorum || r.Facts(r.keeper()).Etcd.Quorum
}

// keeper returns the host that has most of the chosen data.
func (r *recoverer) keeper() spec.Host {
	usable := where(r.hostsOf(r.kept), func(h spec.Host) bool { return r.Facts(h).Etcd.HasData && damagedData(r.Facts(h)) == nil })
	if serving := where(usable, func(h spec.Host) bool { return r.Facts(h).Etcd.Quorum }); len(serving) > 0 {
		usable = serving
	}
	if len(usable) == 0 {
		return r.lead
	}
	return r.longestLog(usable)
}

func readInventory(h spec.Host) step.Step {
	return hactl(h, "etcd", "inventory").does(step.Reads).As(step.Survey).Titled("read where the data has its pods")
}

// surveyAtRest reads data that does not change, before anything stops. The rehearsal of a restore reads its snapshot.
func (r *recoverer) surveyAtRest() {
	switch {
	case r.rebuild != fromSnapshot && !r.isLive():
		r.survey(readInventory(r.keeper()))
	case r.rebuild == fromSnapshot && r.lead.Role == spec.ControlPlane && r.resumesRestore():
		// An API server may have served the restored data, and have placed further pods.
		s := readInventory(r.lead)
		s.Optional = true
		r.survey(s)
	}
}

func (r *recoverer) survey(s step.Step) {
	r.add(step.Stage{Name: "read data", Pace: step.Serial}, task(r.HostNamed(s.Host), "no pod may run twice", s))
}

// endPodsOfRivals ends the strays before a side that serves is stopped. Its nodes then turn to the chosen side, which
// serves too, and start the pods that it has for them.
func (r *recoverer) endPodsOfRivals() {
	hasRival := slices.ContainsFunc(r.givenUp, func(side split.Side) bool { return side.Quorum })
	if r.isLive() && hasRival && !r.stopsPlanes() {
		r.endPods()
	}
}

// endPods ends the strays on all nodes at once, and all applications on those that are about to be reset.
func (r *recoverer) endPods() {
	reset := r.resetNodes()
	nodes := append(slices.Clone(reset), r.standingNodes()...)
	isReset := func(h spec.Host) bool { return slices.Contains(names(reset), h.Name) }
	var listing, ending []step.Task
	for _, h := range nodes {
		list := task(h, "no pod may run twice", command(h, running.Command()...).does(step.Reads).As(step.ListPods).Titled("list its pods"))
		end := task(h, "if it runs pods that the chosen data does not have there", endStrays(h))
		end.If = step.IfStrays
		if isReset(h) {
			end = task(h, "it is about to be reset", endAllPods(h))
		}
		// No worker holds up a recovery, nor does a control plane whose pods the plan has called unknown.
		if h.Role == spec.Worker || r.Facts(h).Pods == nil {
			list.Shortfall = mayRunTwice(h)
			end.Shortfall = mayRunTwice(h)
		}
		listing = append(listing, list)
		ending = append(ending, end)
	}
	if len(nodes) == 0 {
		return
	}
	r.add(step.Stage{Name: "list pods", Pace: step.Parallel}, listing...)
	if r.isLive() { // after the lists, so that it has each new pod of them
		r.survey(readInventory(r.keeper()))
	}
	if r.kind == history.LostQuorum {
		stops := tasks(r.stoppedPlanes(), "if pods must end: its API server remembers them", stopSteps)
		r.add(step.Stage{Name: "stop", Pace: step.Parallel}, when(step.IfAnyStrays, r.sparingBroken(stops, mayServeStrays))...)
	}
	r.add(step.Stage{Name: "stop pods", Pace: step.Parallel}, ending...)
}

func mayRunTwice(h spec.Host) *faults.Finding {
	return &faults.Finding{
		What: "hactl could not stop pods on " + h.Name + " in time, so they may have run twice",
		Fix:  faults.Words("check the data of its applications; to see what it runs: " + advice.On(h.Name, "crictl pods")),
	}
}

// sparingBroken lets the recovery of a lost quorum go on without the control planes whose runtimes have not answered.
// Etcd hosts need none of them to regain it.
func (r *recoverer) sparingBroken(list []step.Task, shortfall func(host string) *faults.Finding) []step.Task {
	for i, t := range list {
		if r.kind == history.LostQuorum && r.Facts(r.HostNamed(t.Host)).Pods == nil {
			list[i].Shortfall = shortfall(t.Host)
		}
	}
	return list
}

func mayServeStrays(host string) *faults.Finding {
	return &faults.Finding{
		What: "hactl could not stop the API server of " + host + ", so pods that it remembers may have run twice",
		Fix:  faults.Words("check the data of the applications"),
	}
}

func isNotResumed(host string) *faults.Finding {
	return &faults.Finding{What: host + " is not resumed", Fix: faults.Words("see what it needs: hactl cluster status")}
}

// when gives tasks a condition.
func when(condition step.Condition, list []step.Task) []step.Task {
	for i := range list {
		list[i].If = condition
	}
	return list
}

// resetNodes returns the nodes that the plan resets.
func (r *recoverer) resetNodes() []spec.Host {
	return where(r.stoppedMembers(), func(h spec.Host) bool { return h.Role.IsNode() && r.Facts(h).Role != nodeinfo.None })
}

// standingNodes returns the nodes that answer, and that the plan neither resets nor restores on. Unlike keptNodes, they
// include those that are on their way in or out, which run pods all the same.
func (r *recoverer) standingNodes() []spec.Host {
	kept := r.keptNodes()
	known := append(names(kept), names(r.stoppedMembers())...)
	return append(kept, where(r.reached, func(h spec.Host) bool { return h.Name != r.lead.Name && !slices.Contains(known, h.Name) })...)
}

func endAllPods(h spec.Host) step.Step {
	return script(h, endPodsScript, "stop-pods").does(step.AffectsPods).As(step.EndPods).Titled("stop its pods")
}

func endStrays(h spec.Host) step.Step {
	s := script(h, endPodsScript, "stop-unknown-pods", podnetwork.ConfigFile).does(step.AffectsPods, step.RestartsServices)
	return s.As(step.EndStrays).Titled("stop the pods that the data lacks")
}

// releaseKubelets starts the kubelets that endPods has stopped, even after a failure. A stopped host gets its own back
// when it is resumed.
func (r *recoverer) releaseKubelets() {
	stopped := names(slices.Concat(r.pausedMembers(), r.pausedPlanes(), r.stoppedPlanes()))
	nodes := where(r.standingNodes(), func(h spec.Host) bool { return !slices.Contains(stopped, h.Name) })
	r.add(step.Stage{Name: "start kubelets", Pace: step.Parallel, OnFailure: step.CleanUp},
		when(step.IfHeld, tasks(nodes, "if its kubelet was stopped for that", startKubelet))...)
	r.add(step.Stage{Name: "start kubelets", Pace: step.Parallel},
		tasks(where(nodes, r.mayBeHeld), "an earlier run may have stopped its kubelet", startKubelet)...)
}

// mayBeHeld reports whether a run that was killed may have left a node's kubelet stopped. The data that is chosen now may
// have all pods of that node. Of a plain worker, it is not known whether its kubelet runs.
func (r *recoverer) mayBeHeld(h spec.Host) bool {
	return r.etcd.current() != nil && isKubeletHeld(r.seen.Facts(h))
}

// isKubeletHeld reports whether a kubelet does not run, and no resume would start it.
func isKubeletHeld(f *view.HostState) bool { return f.Kubelet.Running == "" && !f.ResumePending }

func startKubelet(h spec.Host) []step.Step {
	start := command(h, "systemctl", "start", "kubelet").does(step.RestartsServices)
	start.Optional = true // the result names a Node that is not Ready
	return []step.Step{start}
}

// describeUnreached names the nodes on which the plan can end no pod.
func (r *recoverer) describeUnreached() {
	const warning = "a pod may run twice if it still runs on "
	silent := where(r.seen.Spec.Hosts, func(h spec.Host) bool {
		mayRunPods := !h.Absent || r.Lost(h) || r.seen.Known(h)
		return h.Role.IsNode() && r.seen.Facts(h) == nil && mayRunPods
	})
	if len(silent) > 0 {
		r.Consequences = append(r.Consequences, warning+report.Names(names(silent), report.Most)+", which hactl does not reach")
	}
	leftAlone := where(r.seen.Answering(spec.Worker), func(h spec.Host) bool {
		return spec.Role(r.seen.Facts(h).Role).IsNode() && !slices.Contains(names(r.reached), h.Name)
	})
	if len(leftAlone) > 0 {
		r.Consequences = append(r.Consequences, warning+report.Names(names(leftAlone), report.Most)+", which hactl leaves alone")
	}
	switch {
	case r.seen.State.Cluster == nil:
		r.Consequences = append(r.Consequences, warning+"a node that the file does not list; without the API, hactl cannot name those")
	case len(r.unlistedNodes()) > 0:
		unlisted := textfile.Foreign(report.Names(r.unlistedNodes(), report.Most))
		r.Consequences = append(r.Consequences, warning+unlisted+", which the file does not list")
	}
}

// unlistedNodes returns the Nodes that the API has and the file lacks.
func (r *recoverer) unlistedNodes() (unlisted []string) {
	for name := range r.seen.Nodes {
		if !slices.Contains(names(r.seen.Spec.Hosts), name) {
			unlisted = append(unlisted, name)
		}
	}
	slices.Sort(unlisted)
	return unlisted
}

// mostPods are named in a line of the plan.
const mostPods = 3

// describeLostPods says which applications the recovery stops: those on the hosts that it resets, and those that the
// snapshot lacks.
func (r *recoverer) describeLostPods() {
	reset := r.resetNodes()
	var onReset, uncounted []string
	for _, h := range reset {
		onReset = append(onReset, r.Facts(h).Pods...)
		if r.Facts(h).Pods == nil {
			uncounted = append(uncounted, h.Name)
		}
	}
	if len(onReset) > 0 {
		r.Consequences = append(r.Consequences, "the reset of "+report.Names(names(reset), report.Most)+" stops "+countPods(onReset))
	}
	if len(uncounted) > 0 {
		r.Consequences = append(r.Consequences, "the reset of "+report.Names(uncounted, report.Most)+" stops any pods there, which hactl could not list")
	}
	if r.rebuild != fromSnapshot {
		return
	}
	cluster := r.seen.State.Cluster
	if cluster == nil || cluster.Pods == nil || r.from.head.Time.IsZero() {
		r.Consequences = append(r.Consequences, "pods that are newer than the snapshot are stopped; hactl cannot tell how many there are")
		return
	}
	var newer []string
	for _, pod := range cluster.Pods {
		if !pod.Created.Before(r.from.head.Time.Truncate(time.Second)) && !slices.Contains(names(reset), pod.Node) {
			newer = append(newer, pod.Name)
		}
	}
	if len(newer) > 0 {
		r.Consequences = append(r.Consequences, "newer than the snapshot, and so stopped: "+countPods(newer))
	}
}

func countPods(pods []string) string {
	noun := "pods"
	if len(pods) == 1 {
		noun = "pod"
	}
	return fmt.Sprintf("%d %s (%s)", len(pods), noun, textfile.Foreign(report.Names(slices.Sorted(slices.Values(pods)), mostPods)))
}
