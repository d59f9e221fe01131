package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/podnetwork"
	"github.com/hactl/hactl/phases/shared/report"
)

// These scripts need only the runtime: no hactl, and no API. They delete and evict nothing, because controllers would
// replace it, and they leave static pods alone.
const (
	// podIsGone succeeds if the runtime no longer lists the sandbox $id.
	podIsGone = `{ left=$(crictl pods --quiet --id "$id") && test -z "$left"; }`
	// listPods sets pods to a line for each pod from the API: the ID of its sandbox, its namespace and its UID.
	listPods = `ids=$(crictl pods --quiet --state ready) || exit; ` +
		`pods=$(for id in $ids; do crictl inspectp --output go-template --template ` +
		`'{{index .status.annotations "kubernetes.io/config.source"}} {{.status.id}} {{.status.metadata.namespace}} {{.status.metadata.uid}}' ` +
		`"$id" || ` + podIsGone + ` || exit; done) || exit; ` +
		`pods=$(echo "$pods" | sed -n 's/^api //p'); `
	// listDoomed sets doomed to the sandboxes of applications whose UIDs are not in known.
	listDoomed = `doomed=$(echo "$pods" | while read -r id namespace uid; do ` +
		`case "$namespace $known " in "kube-system "* | *" $uid "*) ;; *) echo "$id" ;; esac; done); `
	// stopDoomed gives their containers their grace periods, up to a minute. It sets failed if one does not stop.
	stopDoomed = `jobs=; failed=0; for id in $doomed; do for container in $(crictl ps --quiet --pod "$id"); do ` +
		`grace=$(crictl inspect --output go-template --template '{{index .status.annotations "io.kubernetes.pod.terminationGracePeriod"}}' "$container"); ` +
		`test "$grace" -le 60 2>/dev/null || grace=60; ` +
		`crictl --timeout 2m stop --timeout "$grace" "$container" & jobs="$jobs $!"; done; done; ` +
		`for job in $jobs; do wait "$job" || failed=1; done; `
	startKubeletAtExit = `trap 'systemctl start kubelet' EXIT; `
	stopKubelet        = `systemctl stop kubelet || exit; `

	// stopAllScript is for a host that is about to be reset.
	stopAllScript = `known=; ` + stopKubelet + listPods + listDoomed + stopDoomed + `exit "$failed"`
	// stopUnknownScript reads the UIDs of the pods that stay. A kubelet that starts would give the others two seconds.
	stopUnknownScript = `known=$(cat); ` + listPods + listDoomed + `test -n "$doomed" || exit 0; ` +
		startKubeletAtExit + stopKubelet + stopDoomed + `exit "$failed"`
	// renumberScript reads the name and the pod range of the Node. If there is none, or if flannel's configuration $1 has
	// another range, it removes all pods and that file, so that no pod starts before the pod network has the new range.
	renumberScript = `read -r node range; ` +
		`if test -n "$node"; then test -n "$range" && test -e "$1" || exit 0; grep -qF "\"${range%/*}" "$1" && exit 0; fi; ` +
		`known=; ` + startKubeletAtExit + stopKubelet + listPods + listDoomed + stopDoomed +
		`for id in $(echo "$pods" | cut -d' ' -f1); do crictl --timeout 1m rmp --force "$id" || exit; done; rm -f "$1"`
	// restartSystemScript stops the containers of kube-system, which the kubelet then starts again.
	restartSystemScript = listPods +
		`ids=$(echo "$pods" | while read -r id namespace _; do test "$namespace" != kube-system || crictl ps --quiet --pod "$id"; done); ` +
		`test -z "$ids" || crictl --timeout 1m stop --timeout 5 $ids`
)

// script drafts a step that runs a script, whose name is what the host's list of processes shows.
func script(h spec.Host, text, name string, args ...string) draft {
	return command(h, append([]string{"sh", "-c", text, name}, args...)...)
}

// fedBy gives a step the output of kubectl on a control plane as its input.
func (r *recoverer) fedBy(s step.Step, via spec.Host, args ...string) step.Step {
	s.SourceHost = via.Name
	s.Feed = Kubectl(r.Spec, via, args...)
	return s.As(step.Pipe)
}

// stopPods gives the applications on control planes their grace periods before a reset, which would not.
func (r *recoverer) stopPods(hosts []spec.Host) {
	nodes := where(hosts, func(h spec.Host) bool { return h.Role.IsNode() && r.Facts(h).Role != nodeinfo.None })
	r.add(step.Stage{Name: "stop pods", Pace: step.Parallel}, tasks(nodes, "it is about to be reset", func(h spec.Host) []step.Step {
		s := script(h, stopAllScript, "stop-pods").does(step.AffectsPods).Titled("stop its pods")
		s.Optional = true
		return []step.Step{s}
	})...)
}

func (r *recoverer) stopUnknownPods(h, via spec.Host) step.Step {
	s := script(h, stopUnknownScript, "stop-unknown-pods").does(step.AffectsPods).Titled("stop the pods that the data lacks")
	s.Optional = true
	return r.fedBy(s, via, "get", "pods", "--all-namespaces", "--field-selector", "spec.nodeName="+h.Name, "--output", "jsonpath={.items[*].metadata.uid}")
}

func (r *recoverer) renumberPods(h, via spec.Host) step.Step {
	s := script(h, renumberScript, "renumber-pods", podnetwork.ConfigFile).does(step.AffectsPods).Titled("follow its pod range")
	return r.fedBy(s, via, "get", "node", h.Name, "--ignore-not-found", "--output", "jsonpath={.metadata.name} {.spec.podCIDR}")
}

func restartSystemPods(h spec.Host) step.Step {
	return script(h, restartSystemScript, "restart-system-pods").does(step.AffectsPods).Titled("restart containers")
}

// mostPods are named in a line of the plan.
const mostPods = 3

// describeLostPods says which applications the recovery stops: those on the hosts that it resets, and those that the
// snapshot lacks.
func (r *recoverer) describeLostPods() {
	reset := where(r.stoppedMembers(), func(h spec.Host) bool { return h.Role.IsNode() && r.Facts(h).Role != nodeinfo.None })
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
	return fmt.Sprintf("%d %s (%s)", len(pods), noun, phases.Foreign(report.Names(slices.Sorted(slices.Values(pods)), mostPods)))
}
