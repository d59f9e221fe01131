package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/health"
)

// badWorkers returns the workers that are silent or not Ready, and that no run has left in that state.
func (b *builder) badWorkers() []spec.Host {
	someAreReady := slices.ContainsFunc(b.Now().Status.Nodes.Items, func(n health.Node) bool { return n.Ready })
	outlastsRun := func(h spec.Host) bool { return h.Role == spec.Worker && (!h.Absent || b.Silent(h) && !b.Lost(h)) }
	return where(where(b.Spec.Hosts, outlastsRun), func(h spec.Host) bool {
		node, isListed := b.Nodes[h.Name]
		isBad := isListed && (!node.Ready && someAreReady || b.Silent(h))
		f := cmp.Or(b.Observed.Hosts[h.Name], &view.HostState{})
		isMarked := f.ResumePending || f.Files[nodeinfo.UpdateFile]+f.Files[state.UncheckedFile]+f.Files[state.SuspectFile] != ""
		return isBad && !node.Drained && !node.Suspect && !isMarked
	})
}

// rolled returns the workers that the plan disrupts in turn.
func (b *builder) rolled() map[string]bool {
	hosts := map[string]bool{}
	for _, s := range b.Stages {
		for _, t := range s.Tasks {
			if s.Pace == step.Rolling && t.Role == spec.Worker {
				hosts[t.Host] = true
			}
		}
	}
	return hosts
}

// spareBadWorkers returns the bad workers at which the run would stop, unless the user has named them.
func (b *builder) spareBadWorkers() (aside []*verify.Violation) {
	if !b.sparesBadWorkers || b.refused() {
		return nil
	}
	rolled := b.rolled()
	for _, h := range b.badWorkers() {
		if rolled[h.Name] && !slices.Contains(b.options.Named, h.Name) {
			aside = append(aside, verify.Violates(h.Name, "it was not Ready before this run", errors.New(textfile.Foreign(b.Nodes[h.Name].Reason)),
				"repair it: "+diagnosis.RepairCommand+" --limit "+h.Name, "a later run brings it up to date; to try it as it is, add: --limit "+h.Name))
		}
	}
	return aside
}

// checkRoom refuses a plan that could only wait, because bad workers use up a maxUnavailable that the user has set.
func (b *builder) checkRoom() {
	bad := names(b.badWorkers())
	b.BadWorkers = bad
	if !b.Spec.HasMaxUnavailable || len(bad) < b.Spec.MaxUnavailable {
		return
	}
	for name := range b.rolled() {
		if b.Nodes[name].Ready {
			b.fail(faults.CodeUnsafe.Fault(fmt.Sprintf("bad workers use up maxUnavailable, which is %d", b.Spec.MaxUnavailable),
				errors.New("these do not answer, or are not Ready: "+report.Names(bad, report.Most)),
				fmt.Sprintf("set maxUnavailable: %d, or remove the field", len(bad)+1), "or first repair them: "+diagnosis.RepairCommand))
			return
		}
	}
}

// leaveBehind names the Nodes outside the file that a change does not reach, with the command that they need.
func (b *builder) leaveBehind(change, command string) {
	if unlisted := b.unlisted(); len(unlisted) > 0 {
		b.caveat(fmt.Sprintf("%s does not reach %s, which the file does not list; %s",
			change, textfile.Foreign(report.Names(unlisted, report.Most)), advice.AfterLogin(command)))
	}
}
