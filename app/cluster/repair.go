package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/podcheck"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health"
)

const (
	// mostRounds ends a repair in which each remedy uncovers more damage.
	mostRounds = 6
	// recoveryLimit is how long what was repaired may take to work.
	recoveryLimit = 2 * time.Minute
	// briefLimit is that time while other damage may keep it from working.
	briefLimit = 20 * time.Second
	// backOffLimit is how long kubelets and controllers may pause before they notice that the API is back.
	backOffLimit = time.Minute
)

// repairRun is one run of Repair.
type repairRun struct {
	Input
	fleet *fleet.Fleet
	// before is what was wrong before the first round.
	before baseline
	// treated has the damage of each round so far, and stages their stages.
	treated [][]nodeinfo.Damage
	stages  []step.Stage
	// changes are the hosts' answers after the last check, if that has failed.
	changes podcheck.Reports
	// suspects is the damage that only a check has shown, once it has had its round.
	suspects []nodeinfo.Damage
}

// Repair finds the damage of the hosts and of the cluster's objects, mends it, and ends with the
// check. It works in rounds, because some damage shows, or can be mended, only once other damage is
// gone. Damage that is left is part of the result, not an error.
func Repair(ctx context.Context, in Input, dryRun bool) (*RepairResult, error) {
	in.Access.Reread = true
	f, err := in.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if fault := in.unreachable(f, faults.CodeFailed); fault != nil {
		return &RepairResult{DryRun: dryRun, Plan: step.Plan{Stages: []step.Stage{}, Skipped: []faults.Finding{findingOf(fault)}}}, nil
	}
	run := &repairRun{Input: in, fleet: f}
	if dryRun {
		return run.dryRun(ctx)
	}
	return holding(ctx, in.newLock(f, operation{minority: true}), run.repair)
}

func (run *repairRun) dryRun(ctx context.Context) (*RepairResult, error) {
	t, seen, err := run.survey(ctx)
	if err != nil {
		return nil, err
	}
	r := run.result(t, seen)
	r.DryRun = true
	if seen.Unavailable == nil && len(r.Damage) == 0 {
		r.Findings = append(r.Findings, endpointFindings(seen.Report)...)
	}
	return r, nil
}

func (run *repairRun) repair(ctx context.Context) (*RepairResult, error) {
	t, seen, err := run.survey(ctx)
	if err != nil {
		return nil, err
	}
	// A control plane that is only starting shows no damage, and has no API yet.
	unexplained := func() bool {
		return err == nil && seen.Unavailable != nil && len(seen.Damage()) == 0 && len(run.fleet.Silent) == 0
	}
	if unexplained() {
		_ = fleet.Retry(ctx, time.Minute, func() (bool, error) { // the result has what is left
			t, seen, err = run.survey(ctx)
			if unexplained() {
				return true, seen.Unavailable
			}
			return false, nil
		})
	}
	if err != nil {
		return nil, err
	}
	return run.mend(ctx, t, seen)
}

// endpointFindings returns what is wrong with the endpoint. That is no damage if hactl has not set the endpoint up.
func endpointFindings(s *health.Status) []faults.Finding {
	list := slices.DeleteFunc(slices.Clone(s.Findings), func(f faults.Finding) bool {
		return f.Code != faults.EndpointDown && f.Thing != kubevip.Name
	})
	if len(list) == 0 {
		return view.DeadEndpoint(s)
	}
	return list
}

// mend runs the rounds, and then the check and the ending.
func (run *repairRun) mend(ctx context.Context, t *plan.Treatment, seen *observe.Examination) (r *RepairResult, err error) {
	for len(t.Stages) > 0 {
		if len(run.treated) == 0 {
			run.before = run.baselineOf(ctx, run.fleet, seen)
		}
		if err := run.treat(ctx, t); err != nil {
			return nil, err
		}
		if t, seen, err = run.resurvey(ctx, t); err != nil {
			return nil, err
		}
	}
	r = run.result(t, seen)
	isExplained := len(r.Damage)+len(r.Skipped) > 0
	if seen.Unavailable == nil { // otherwise the last survey has the diagnosis
		run.prove(ctx, r, seen)
		if err := run.end(ctx, r, seen); err != nil {
			return nil, err
		}
	}
	r.Mended = slices.DeleteFunc(r.Mended, func(d nodeinfo.Damage) bool { return run.isUnproven(d, r, seen) })
	if r.Code() == 0 {
		r.Notes = append(r.Notes, podcheck.Remember(ctx, run.fleet, r.Check)...)
		return r, nil
	}
	if !isExplained { // a recent mistake may have shown only during the check
		next, later, err := run.survey(ctx)
		if suspects := run.newSuspects(r); err == nil && len(later.Damage()) == 0 && len(suspects) > 0 {
			run.suspects = append(run.suspects, suspects...)
			next, later, err = run.survey(ctx, suspects...)
		}
		if err == nil && len(next.Stages) > 0 {
			return run.mend(ctx, next, later)
		}
	}
	var checked []string
	if r.Check != nil {
		checked = r.Check.Changes
	}
	r.Notes = append(r.Notes, possibleCauses(ctx, run.fleet, seen, r.Damage, checked)...)
	return r, nil
}

// newSuspects returns what a failed check points to, and what has had no round yet.
func (run *repairRun) newSuspects(r *RepairResult) []nodeinfo.Damage {
	if r.Check == nil {
		return nil
	}
	return slices.DeleteFunc(podcheck.Suspects(r.Check, run.changes), func(d nodeinfo.Damage) bool { return slices.ContainsFunc(run.suspects, d.Same) })
}

// isUnproven reports whether damage was only a suspect, and either the check still fails or its edits are still there.
func (run *repairRun) isUnproven(d nodeinfo.Damage, r *RepairResult, seen *observe.Examination) bool {
	i := slices.IndexFunc(run.suspects, d.Same)
	if i < 0 {
		return false
	}
	editsBefore := run.suspects[i].Evidence[1:] // the first line is the broken path
	keepsEdits := d.Has(nodeinfo.Revert) && len(seen.Hosts[d.Node].Changes) >= len(editsBefore)
	return r.Check == nil || !r.Check.Works || keepsEdits
}

// survey examines the cluster, and plans the next round.
func (run *repairRun) survey(ctx context.Context, suspects ...nodeinfo.Damage) (*plan.Treatment, *observe.Examination, error) {
	state, seen, err := observe.ForRepair(ctx, run.fleet, run.Spec, suspects)
	if err != nil {
		return nil, nil, err
	}
	run.fleet.RelyOn(run.reliedOn(state))
	t, err := plan.Repair(run.Spec, state, run.Options, &seen.Diagnosis, run.givenUp(seen.Damage()))
	if err == nil && run.bundle != nil {
		err = run.bundle.Supply(&t.Plan, run.Spec, state)
	}
	return t, seen, err
}

// givenUp returns the damage that gets no further round. Damage gets a second one only if the first
// has mended something else, which may have been in its way.
func (run *repairRun) givenUp(present []nodeinfo.Damage) (list []nodeinfo.Damage) {
	if len(run.treated) == 0 {
		return nil
	}
	if len(run.treated) >= mostRounds {
		return present
	}
	stays := func(d nodeinfo.Damage) bool { return slices.ContainsFunc(present, d.Unchanged) }
	last := run.treated[len(run.treated)-1]
	progress := slices.ContainsFunc(last, func(d nodeinfo.Damage) bool { return !stays(d) })
	for _, d := range present {
		rounds := 0
		for _, round := range run.treated {
			if slices.ContainsFunc(round, d.Unchanged) {
				rounds++
			}
		}
		if rounds > 1 || rounds == 1 && !progress {
			list = append(list, d)
		}
	}
	return list
}

// treat runs a round. It asks unless the user has already accepted the repair of all its damage.
func (run *repairRun) treat(ctx context.Context, t *plan.Treatment) error {
	accepted := slices.Concat(run.treated...)
	isNew := func(d nodeinfo.Damage) bool { return !slices.ContainsFunc(accepted, d.Same) }
	if slices.ContainsFunc(t.Treated, isNew) {
		shown := &Result{Plan: t.Plan, Damage: slices.Concat(t.Treated, t.Left), treats: true}
		if err := run.confirm(ctx, shown); err != nil {
			return run.afterEarlierRounds(err)
		}
	}
	if err := run.runPlan(ctx, run.fleet, &t.Plan); err != nil {
		return err
	}
	run.treated, run.stages = append(run.treated, t.Treated), append(run.stages, t.Stages...)
	return nil
}

// afterEarlierRounds corrects the error of a confirmation, which says that nothing was changed.
func (run *repairRun) afterEarlierRounds(err error) error {
	if len(run.treated) == 0 {
		return err
	}
	return faults.CodeFailed.Fault("the further steps were not confirmed; the earlier ones have run", nil, "to continue: "+diagnosis.RepairCommand)
}

// resurvey is survey after a round. It gives what was repaired the time to work, and keeps looking
// for damage meanwhile.
func (run *repairRun) resurvey(ctx context.Context, done *plan.Treatment) (t *plan.Treatment, seen *observe.Examination, err error) {
	began := time.Now()
	for {
		if t, seen, err = run.survey(ctx); err != nil || len(t.Stages) > 0 {
			return t, seen, err
		}
		limit := recoveryLimit
		// The API may be all that a kubelet's new certificate waits for.
		if len(t.Skipped) > 0 || slices.ContainsFunc(t.Left, func(d nodeinfo.Damage) bool { return !d.Has(nodeinfo.Lend) }) {
			limit = briefLimit
		}
		lacks := awaited(seen.Report, seen.Unavailable, done.Treated)
		if lacks == "" || time.Since(began) >= limit {
			return t, seen, nil
		}
		run.awaitRecovery(ctx, done.Treated, min(limit-time.Since(began), briefLimit))
	}
}

// awaitRecovery waits for a while, with a cheaper question than a survey.
func (run *repairRun) awaitRecovery(ctx context.Context, repaired []nodeinfo.Damage, limit time.Duration) {
	_ = fleet.Retry(ctx, limit, func() (bool, error) { // the next survey has the result
		status, _, err := observe.Status(ctx, run.planes())
		lacks := awaited(status, err, repaired)
		if lacks != "" {
			run.fleet.Notify(Event{Kind: workflow.Progress, Host: run.Spec.Present(spec.ControlPlane)[0].Name, Reason: "waiting: " + lacks})
		}
		return lacks != "", nil
	})
}

func (run *repairRun) planes() []*fleet.Host {
	return slices.DeleteFunc(slices.Clone(run.fleet.Hosts), func(h *fleet.Host) bool { return h.Role != spec.ControlPlane })
}

// awaited returns what does not work yet after a repair, "" if all of it does.
func awaited(s *health.Status, unavailable error, repaired []nodeinfo.Damage) string {
	if unavailable != nil {
		return "no control plane reaches the API"
	}
	concerns := func(name string) bool {
		return slices.ContainsFunc(repaired, func(d nodeinfo.Damage) bool { return d.Node == name || d.Node == "" })
	}
	for _, n := range s.Nodes.Items {
		if concerns(n.Name) && !n.Ready {
			return textfile.Foreign(n.Name) + " is not Ready"
		}
	}
	for _, m := range s.Etcd.Members {
		if concerns(m.Name) && (m.Error != "" || m.Role == health.Learner) {
			return "the etcd member " + textfile.Foreign(m.Name) + " does not vote"
		}
	}
	for _, server := range s.APIServers.Items {
		if (server.Name == "" || concerns(server.Name)) && server.State != health.OK { // the endpoint has no name
			return textfile.Foreign(server.URL + ": " + string(server.State))
		}
	}
	return ""
}

func (run *repairRun) result(last *plan.Treatment, seen *observe.Examination) *RepairResult {
	r := &RepairResult{Plan: last.Plan, Mended: []nodeinfo.Damage{}, Damage: []nodeinfo.Damage{}}
	r.Stages, r.Damage = append(r.Stages, run.stages...), append(append(r.Damage, last.Treated...), last.Left...)
	for _, d := range slices.Concat(run.treated...) {
		unknown := d.Node == "" && seen.Report == nil || d.Node != "" && seen.Hosts[d.Node] == nil
		// Without other damage to blame, a host that does not work has not been mended.
		stillDown := len(d.Breaks) > 0 && len(r.Damage)+len(r.Skipped) == 0 && awaited(seen.Report, seen.Unavailable, []nodeinfo.Damage{d}) != ""
		if !unknown && !stillDown && d.Mended(r.Damage) && !slices.ContainsFunc(r.Mended, d.Same) {
			r.Mended = append(r.Mended, d)
		}
	}
	for _, a := range unfinished(seen, "") {
		r.Notes = append(r.Notes, a.String())
	}
	if seen.Unavailable != nil && len(r.Damage) == 0 {
		f := faults.Finding{What: "no control plane reaches the API, and the cause is not known", Why: seen.Unavailable.Error()}.
			With(faults.Operator.Look("read the logs of etcd and the API servers, which this collects", "hactl cluster support support.tar.gz"))
		if len(run.fleet.Silent) > 0 {
			f = f.With(faults.Say("if control planes are gone for good: hactl cluster recover"))
		}
		r.Findings = append(r.Findings, f)
	}
	return r
}

// prove runs the check.
func (run *repairRun) prove(ctx context.Context, r *RepairResult, seen *observe.Examination) {
	explained, limit := len(r.Damage)+len(r.Skipped) > 0, briefLimit
	isEdited := func(f *nodeinfo.Facts) bool { return f != nil && len(f.Changes) > 0 }
	switch {
	case explained:
	case len(run.treated) > 0:
		limit = recoveryLimit
	case slices.ContainsFunc(slices.Collect(maps.Values(seen.Hosts)), isEdited):
		limit = backOffLimit // someone may just have ended an outage by hand
	}
	if !run.SkipCheck {
		lead := run.fleet.Host(seen.Examiner)
		run.fleet.BeginStage("check", 1)
		err := run.fleet.Track(lead.Name, "check", func() (err error) {
			r.Check, run.changes, err = podcheck.Examine(ctx, run.fleet, lead, podcheck.Options{Limit: limit})
			return err
		})
		if err != nil {
			fault := failure.AsFault(err)
			r.Findings = append(r.Findings, faults.Finding{What: "the check could not run", Why: fault.Error(), Fix: fault.Fixes.InWords()})
		}
	}
}

// end adds what status finds after the check. A kubelet may report damage only after it was mended, so the last survey
// can be too early. A run that has changed nothing asks again only if that survey has found something.
func (run *repairRun) end(ctx context.Context, r *RepairResult, seen *observe.Examination) error {
	isExplained := len(r.Damage)+len(r.Skipped) > 0
	if len(run.treated) == 0 {
		if !isExplained && !seen.Report.Healthy {
			r.Findings = append(r.Findings, run.standingFindings(ctx, seen.Report)...)
		}
		return context.Cause(ctx)
	}
	e := ending{purpose: purpose{mends: isForRepair, announces: differsFromFile}, before: run.before, plan: &r.Plan}
	e.hasFailed = isExplained || r.Check != nil && !r.Check.Works
	if isExplained { // the result leads to the cause
		e.purpose = purpose{announces: func(concern) bool { return true }}
	}
	e.reported = r.Damage
	end, err := run.Input.end(ctx, run.fleet, e)
	if err != nil {
		return err
	}
	r.Findings = append(r.Findings, end.Findings...)
	r.Advice = end.Advice
	r.Damage = append(r.Damage, end.damage...)
	r.Notes = append(r.Notes, end.notes...)
	r.Mended = slices.DeleteFunc(r.Mended, func(d nodeinfo.Damage) bool { return !d.Mended(end.damage) })
	return nil
}

// standingFindings returns those of a new status, or else of the earlier one.
func (run *repairRun) standingFindings(ctx context.Context, earlier *health.Status) []faults.Finding {
	status, _, err := observe.Status(ctx, run.planes())
	if err == nil {
		return status.Findings
	}
	if findings := earlier.Findings[min(len(earlier.Damage), len(earlier.Findings)):]; len(findings) > 0 {
		return findings
	}
	unknown := faults.Finding{What: "there is no status after the check", Why: err.Error()}
	return []faults.Finding{unknown.With(faults.Operator.Look("see whether the cluster works", "hactl cluster status"))}
}
