package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/addons/podnetwork"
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
	// listDoomed sets doomed to the sandboxes outside kube-system.
	listDoomed = `doomed=$(echo "$pods" | while read -r id namespace _; do test "$namespace" = kube-system || echo "$id"; done); `
	// stopDoomed gives the containers of the sandboxes in doomed their grace periods, up to a minute. It sets failed if
	// one does not stop.
	stopDoomed = `jobs=; failed=0; for id in $doomed; do containers=$(crictl ps --quiet --pod "$id") || failed=1; ` +
		`for container in $containers; do ` +
		`grace=$(crictl inspect --output go-template --template '{{index .status.annotations "io.kubernetes.pod.terminationGracePeriod"}}' "$container"); ` +
		`test "$grace" -le 60 2>/dev/null || grace=60; ` +
		`crictl --timeout 2m stop --timeout "$grace" "$container" & jobs="$jobs $!"; done; done; ` +
		`for job in $jobs; do wait "$job" || failed=1; done; `
	startKubeletAtExit = `trap 'systemctl start kubelet' EXIT; `
	removePod          = `crictl --timeout 1m rmp --force "$id" || ` + podIsGone + ` || exit`
	stopKubelet        = `systemctl stop kubelet || exit; `

	// endPodsScript leaves the kubelet stopped. It reads a line of sandboxes whose containers are to end, and a line of those
	// to remove together with flannel's configuration $1, if there is one; see renumberScript. Other sandboxes stay, so
	// that a repeated run finds the same difference.
	endPodsScript = `read -r doomed; read -r removed; ` + stopKubelet + stopDoomed +
		`if test -n "$removed" && test -e "$1"; then for id in $removed; do ` + removePod + `; done; rm -f "$1"; fi; exit "$failed"`
	// renumberScript reads the name and the pod range of the Node. If there is none, or if flannel's configuration $1 has
	// another range, it removes all pods and that file, so that no pod starts before the pod network has the new range.
	renumberScript = `read -r node range; ` +
		`if test -n "$node"; then test -n "$range" && test -e "$1" || exit 0; grep -qF "\"${range%/*}" "$1" && exit 0; fi; ` +
		startKubeletAtExit + stopKubelet + listPods + listDoomed + stopDoomed +
		`for id in $(echo "$pods" | cut -d' ' -f1); do ` + removePod + `; done; rm -f "$1"`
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

func (r *recoverer) renumberPods(h, via spec.Host) step.Step {
	s := script(h, renumberScript, "renumber-pods", podnetwork.ConfigFile).does(step.AffectsPods).Titled("follow its pod range")
	return r.fedBy(s, via, "get", "node", h.Name, "--ignore-not-found", "--output", "jsonpath={.metadata.name} {.spec.podCIDR}")
}

func restartSystemPods(h spec.Host) step.Step {
	return script(h, restartSystemScript, "restart-system-pods").does(step.AffectsPods).Titled("restart containers")
}
