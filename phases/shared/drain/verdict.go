package drain

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// Every command that drains has these flags.
const (
	moreTime   = "or give it more time: --drain-timeout"
	regardless = "to go on regardless: --allow-disruption"
)

// guarded reports whether a drain keeps a pod of the workload ready at all times.
func guarded(w nodeinfo.Workload) bool {
	return w.Desired > 1 && (w.Movable > 0 || !w.Exposed() || w.Obstacle == nodeinfo.Starting)
}

// Refusal returns why a drain must not begin, or nil.
func Refusal(d nodeinfo.Drain, c Consent) *phases.Fault {
	if len(d.Unmanaged) > 0 && !c.EvictUnmanaged {
		namespace, pod, _ := strings.Cut(d.Unmanaged[0], "/")
		return phases.CodeUnsafe.Fault("nothing would create these pods again: "+phases.Foreign(report.Names(d.Unmanaged,
			named)), nil).With(
			nodeinfo.AnyControlPlane.Run("delete those that are no longer needed",
				"kubectl delete pod -n "+phases.Foreign(namespace+" "+pod)),
			nodeinfo.Say("or evict them with the others: --evict-unmanaged"))
	}
	blocking := slices.DeleteFunc(slices.Clone(d.Workloads), func(w nodeinfo.Workload) bool { return !d.Blocks(w) })
	if len(blocking) == 0 || c.AllowDisruption {
		return nil
	}
	var titles []string
	var fixes []nodeinfo.Action
	var why []error
	for _, w := range blocking {
		titles = append(titles, phases.Foreign(w.Title()))
	}
	for _, w := range blocking[:min(len(blocking), named)] {
		why = append(why, errors.New(phases.Foreign(w.Title())+": "+w.Detail))
		if fix := remedy(w); !slices.Contains(fixes, fix) {
			fixes = append(fixes, fix)
		}
	}
	what := fmt.Sprintf("the pods of %s could not come back after a drain of %s", report.Names(titles, named), d.Node)
	return phases.CodeUnsafe.Fault(what, errors.Join(why...)).With(fixes...).With(nodeinfo.Say(regardless))
}

func remedy(w nodeinfo.Workload) nodeinfo.Action {
	switch w.Obstacle {
	case nodeinfo.Refused:
		return nodeinfo.AnyControlPlane.Run("bring the webhook's server back, or correct what refuses the pods; see",
			"kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations")
	case nodeinfo.NoRoom:
		return nodeinfo.Say("make room on another node, uncordon one, or add one")
	case nodeinfo.Tied:
		return nodeinfo.Say("add a node that its selectors and tolerations allow, or scale it to zero")
	}
	return nodeinfo.AnyControlPlane.Run("first bring its other pods back; see why they fail", describe(w))
}

// describe returns the command that shows a workload's pods.
func describe(w nodeinfo.Workload) string {
	return "kubectl get pods,events -n " + phases.Foreign(w.Namespace)
}

// Consequences returns a line for each workload that a drain takes down or leaves smaller.
func Consequences(d nodeinfo.Drain) (lines []string) {
	for _, w := range d.Workloads {
		if line := consequence(d, w); line != "" {
			lines = append(lines, phases.Foreign(w.Title())+" "+line)
		}
	}
	if len(d.Unmanaged) > 0 {
		lines = append(lines, "these pods end for good: "+phases.Foreign(report.Names(d.Unmanaged, named)))
	}
	if d.Partial && len(d.Workloads) > 0 {
		lines = append(lines, "a worker cannot see whether other nodes have room for its pods; to ask that, run on a control plane: hactl node drain --dry-run "+d.Node)
	}
	return lines
}

func consequence(d nodeinfo.Drain, w nodeinfo.Workload) string {
	switch {
	case d.Partial && w.Obstacle == "":
		return ""
	case d.Partial:
		return "has a pod that cannot move: " + w.Detail
	case w.Down() && w.Obstacle == nodeinfo.Tolerant:
		return "may be down with " + d.Node + ": " + w.Detail
	case w.Down() && w.Obstacle == "":
		return "will be down while it moves from " + d.Node + ": it has a single replica"
	case w.Down() && d.Leaves:
		return "will be down without " + d.Node + ": " + w.Detail
	case w.Down():
		return "will be down with " + d.Node + ": " + w.Detail
	case d.Leaves && w.Movable < w.Here:
		return fmt.Sprintf("will keep only %d of %d pods without %s: %s", expected(d, w), w.Ready, d.Node, w.Detail)
	}
	return ""
}
