package drain

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Every command that drains has these flags.
const (
	moreTime   = "or give it more time: --drain-timeout"
	regardless = "to go on regardless: --allow-disruption"
)

// guarded reports whether a drain keeps a pod of the workload ready at all times.
func guarded(w nodeinfo.Workload) bool {
	if w.Allows.Has(nodeinfo.MayGoDown) || w.Obstacle == nodeinfo.Together {
		return false
	}
	return w.Desired > 1 && (w.Movable > 0 || !w.Exposed() || w.Obstacle == nodeinfo.Starting)
}

// Refusal returns why a drain must not begin, or nil.
func Refusal(d nodeinfo.Drain, c Consent) *faults.Fault {
	if len(d.Unmanaged) > 0 && !c.EvictUnmanaged {
		namespace, pod, _ := strings.Cut(d.Unmanaged[0], "/")
		return faults.CodeUnsafe.Fault("nothing would create these pods again: "+textfile.Foreign(report.Names(d.Unmanaged,
			named)), nil).With(
			faults.AnyControlPlane.Run("delete those that are no longer needed",
				"kubectl delete pod -n "+textfile.Foreign(namespace+" "+pod)),
			faults.Say("or evict them with the others: --evict-unmanaged"))
	}
	for _, w := range d.All() {
		if w.Mistake != "" && !d.Leaves && !c.AllowDisruption { // no tenant's annotation stops a removal
			what := "the exception of " + textfile.Foreign(w.Title()) + " is misspelled"
			return faults.CodeUsage.Fault(what, errors.New(w.Mistake), "correct or remove that annotation",
				"or decide for its owner, with an entry in drainExceptions or with --except", regardless)
		}
	}
	blocking := slices.DeleteFunc(d.All(), func(w nodeinfo.Workload) bool { return !d.Blocks(w) })
	if len(blocking) == 0 || c.AllowDisruption {
		return nil
	}
	var titles []string
	var fixes []faults.Action
	var why []error
	for _, w := range blocking {
		titles = append(titles, textfile.Foreign(w.Title()))
	}
	for _, w := range blocking[:min(len(blocking), named)] {
		why = append(why, errors.New(textfile.Foreign(w.Title())+": "+w.Detail))
		if collides(w) {
			fixes = append(fixes, w.DNSCollision.Fix().Under(w.DNSCollision.What))
		}
		if fix := remedy(w); !slices.Contains(fixes, fix) {
			fixes = append(fixes, fix)
		}
		fixes = append(fixes, exceptFor(d, w, d.Needs(w)))
	}
	what := fmt.Sprintf("the pods of %s could not come back after a drain of %s", report.Names(titles, named), d.Node)
	return faults.CodeUnsafe.Fault(what, errors.Join(why...)).With(fixes...).With(faults.Say(regardless))
}

func remedy(w nodeinfo.Workload) faults.Action {
	switch w.Obstacle {
	case nodeinfo.Refused:
		return faults.AnyControlPlane.Run("bring the webhook's server back, or correct what refuses the pods; see",
			"kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations")
	case nodeinfo.NoRoom:
		return faults.Say("make room on another node, uncordon one, or add one")
	case nodeinfo.Tied:
		return faults.Say("add a node that its selectors and tolerations allow, or scale it to zero")
	}
	if w.DownNode != "" {
		return bringBack(w.DownNode)
	}
	return faults.AnyControlPlane.Run("first bring its other pods back; see why they fail", describe(w))
}

// describe returns the command that shows a workload's pods.
func describe(w nodeinfo.Workload) string {
	return "kubectl get pods,events -n " + textfile.Foreign(w.Namespace)
}

// Consequences returns a line for each workload that a drain takes down or leaves smaller, for each
// exception, and for each budget that allows no eviction.
func Consequences(d nodeinfo.Drain) (lines []string) {
	add := func(w nodeinfo.Workload, line string) {
		if line != "" {
			lines = append(lines, textfile.Foreign(w.Title())+" "+line)
		}
	}
	for _, w := range d.All() {
		add(w, exceptionOf(d, w))
		add(w, budgetOf(d, w))
	}
	for _, w := range d.Workloads {
		add(w, consequence(d, w))
	}
	for _, w := range d.Daemons {
		if w.Obstacle != "" && w.Down() {
			add(w, consequence(d, w))
		}
	}
	if len(d.Unmanaged) > 0 {
		lines = append(lines, "these pods end for good: "+textfile.Foreign(report.Names(d.Unmanaged, named)))
	}
	if d.Partial && len(d.Workloads) > 0 {
		lines = append(lines, "a worker cannot see whether other nodes have room for its pods; to ask that, run on a control plane: hactl node drain --dry-run "+d.Node)
	}
	return lines
}

func exceptionOf(d nodeinfo.Drain, w nodeinfo.Workload) string {
	switch {
	case w.Mistake != "":
		return "has an exception without effect: " + w.Mistake
	case d.Leaves && w.Allows.Has(nodeinfo.LeftInPlace):
		return fmt.Sprintf("has the exception %s, but cannot stay on %s", w.Allows, d.Node)
	case w.Allows != "":
		return "has the exception " + string(w.Allows)
	}
	return ""
}

func budgetOf(d nodeinfo.Drain, w nodeinfo.Workload) string {
	ignored, managed := w.Allows.Has(nodeinfo.IgnoreBudget), w.BudgetManager != ""
	switch {
	case w.Allows.Has(nodeinfo.LeftInPlace) && !d.Leaves:
		return ""
	case ignored && managed:
		return fmt.Sprintf("has a disruption budget that %s manages; with %s, its pods are deleted without waiting for that controller, "+
			"which can lose data", w.BudgetManager, nodeinfo.IgnoreBudget)
	case collides(w) && !ignored:
		return "cannot move, because " + w.DNSCollision.String() + "; " + w.DNSCollision.Fix().String()
	case ignored, w.Budget == "":
		return ""
	case managed:
		return fmt.Sprintf("has the disruption budget %s, which %s manages; the drain waits until it allows the eviction", w.Budget, w.BudgetManager)
	}
	return fmt.Sprintf("has the disruption budget %s, which allows no eviction, so the drain stops. Add replicas, change the budget, "+
		"or annotate the workload with %s=%s: %s", w.Budget, Annotation, w.Allows.And(nodeinfo.IgnoreBudget), ignoringCosts)
}

func consequence(d nodeinfo.Drain, w nodeinfo.Workload) string {
	switch {
	case d.Partial && w.Obstacle == "":
		return ""
	case d.Partial:
		return "has a pod that cannot move: " + w.Detail
	case w.Down() && w.Obstacle == nodeinfo.Tolerant:
		return "may be down with " + d.Node + ": " + w.Detail
	case w.Obstacle == nodeinfo.Together:
		return "will be down while it moves from " + d.Node + ": " + w.Detail
	case !w.Down() && w.Exposed() && w.Allows.Has(nodeinfo.MayGoDown):
		return "may be down while it moves from " + d.Node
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
