package plan

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/shell"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

const (
	// restartKubeletAndSystem and restartKubeletAndAddons do by hand what a reconnection does. The second spares static pods.
	restartKubeletAndSystem = "systemctl restart kubelet && crictl ps -q --label io.kubernetes.pod.namespace=kube-system | xargs -r crictl stop"
	restartKubeletAndAddons = `systemctl restart kubelet && crictl ps -q --name "proxy|dns|flannel|kube-router|calico|cilium" | xargs -r crictl stop`
	// rebootWithoutRange lets a node start again with the pod range that its new Node gets.
	rebootWithoutRange = "rm -f " + podnetwork.ConfigFile + " && systemctl reboot"
)

// reconnect makes each node that is not reset follow the chosen data. None of its steps needs hactl. Controllers would
// otherwise miss changes: for a minute or two where the revisions have moved on, and for good where they have not.
func (r *recoverer) reconnect() {
	if len(r.joined(spec.ControlPlane)) == 0 {
		return
	}
	via, nodes := r.plane(), r.keptNodes()
	hasRunSinceRestore := r.rebuild == fromSnapshot && r.lead.Role == spec.ControlPlane && r.resumesRestore()
	if hasRunSinceRestore && len(r.givenUp) > 0 { // the endpoint may have led its pods to the other side
		nodes = append(nodes, r.lead)
	}
	reason, condition := "it may remember other data", step.Always
	if r.kind == history.LostQuorum { // most nodes have seen no other data, and the new revisions make them list again
		reason, condition = "if it differs from the chosen data", step.IfDiffers
	}
	add := func(stage step.Stage, steps func(spec.Host) []step.Step) {
		list := when(condition, tasks(nodes, reason, steps))
		for i, h := range nodes {
			list[i].Mend = reconnectOn(h)
		}
		r.add(stage, list...)
	}
	// A control plane gets its taint as soon as its kubelet has started, so that no application gets there first.
	haveRestarted := r.stopsPlanes() && r.kind != history.LostQuorum
	planes := where(nodes, func(h spec.Host) bool { return h.Role == spec.ControlPlane })
	if haveRestarted {
		r.markPlanes(planes)
	}
	add(step.Stage{Name: "reconnect", Pace: step.Parallel, Via: via.Name}, func(h spec.Host) []step.Step {
		return []step.Step{r.renumberPods(h, via), restartKubelet(h)}
	})
	if !haveRestarted {
		r.markPlanes(planes)
	}
	// A tenth of the nodes at a time, because applications need some DNS pod.
	add(step.Stage{Name: "restart system pods", Pace: step.Serial, Width: len(nodes) / 10}, func(h spec.Host) []step.Step {
		return []step.Step{restartSystemPods(h)}
	})
	r.noteUnreached()
	hasNewRevisions := slices.Contains([]history.RecoveryKind{history.GoingBack, history.LostData, history.LostQuorum}, r.kind)
	if !hasNewRevisions && r.rebuild != fromSide {
		r.caveat("restart the controllers outside kube-system, because they may remember objects of other data, and miss changes")
	}
}

// plane returns a control plane whose API server has the chosen data.
func (r *recoverer) plane() spec.Host {
	if r.lead.Role == spec.ControlPlane {
		return r.lead
	}
	return r.joined(spec.ControlPlane)[0]
}

// keptNodes returns the nodes that have run since before the recovery.
func (r *recoverer) keptNodes() []spec.Host {
	isKept := func(h spec.Host) bool {
		isRestorer := h.Name == r.lead.Name && r.rebuild == fromSnapshot
		return r.Facts(h).Joined() && !isRestorer && !slices.Contains(names(r.stale), h.Name)
	}
	return append(where(r.joined(spec.ControlPlane, spec.Worker), isKept), r.plain...)
}

// reconnectOn returns the fixes that reconnect a host of the file.
func reconnectOn(h spec.Host) []string {
	return reconnectByHand(h.Role, func(command string) string { return advice.On(h.Name, command) })
}

// reconnectByHand returns the fixes that reconnect a node. On returns how to run a command there.
func reconnectByHand(role spec.Role, on func(command string) string) []string {
	restart := restartKubeletAndSystem
	if role == spec.ControlPlane {
		restart = restartKubeletAndAddons
	}
	return []string{"to reconnect it: " + on(restart), "if it is newer than the chosen data, instead: " + on(rebootWithoutRange)}
}

// noteUnreached says how to reconnect the nodes that the plan cannot. Only those that answer fail the run.
func (r *recoverer) noteUnreached() {
	for _, h := range where(r.Spec.Present(spec.ControlPlane, spec.Worker), r.Silent) {
		switch {
		case h.Role == r.memberRole(): // it is lost
		case r.State.Faults[h.Name] != nil && r.kind != history.LostQuorum:
			r.skip(h.Name+" is not reconnected, so it may remember other data", r.State.Silent[h.Name], reconnectOn(h)...)
		default:
			r.caveat(h.Name + " does not answer, and may remember other data when it is back; " + strings.Join(reconnectOn(h), "\n"))
		}
	}
	step.FixesOf(&r.Plan).Unlisted = strings.Join(reconnectByHand(spec.Worker, func(command string) string { return "as root on it, sh -c " + shell.Quote(command) }), "\n")
}

// restartServers restarts the control planes of etcd hosts that have not stopped, each of which may have read from any side.
func (r *recoverer) restartServers() {
	if r.kind != history.EndOfSplit || r.lead.Role != spec.Etcd || r.stopsPlanes() {
		return
	}
	planes := r.joined(spec.ControlPlane)
	if len(planes) == 1 {
		r.Consequences = append(r.Consequences, "the API is down while "+planes[0].Name+" restarts")
	}
	r.add(step.Stage{Name: "restart", Pace: step.Serial}, tasks(planes, "it may remember objects of the other side", func(h spec.Host) []step.Step {
		return []step.Step{stopNode(h), resumeNode(h)}
	})...)
}

// restartKubelet also lets a node register again, which only a kubelet that starts does.
func restartKubelet(h spec.Host) step.Step {
	return command(h, "systemctl", "restart", "kubelet").does(step.RestartsServices)
}
