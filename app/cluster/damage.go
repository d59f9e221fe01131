package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

// withDamage completes the outcome of a command that has failed or has run no step, so that it neither calls a
// damaged cluster fine, nor fails without the cause.
func (in Input) withDamage(ctx context.Context, f *fleet.Fleet, r *Result, err error) (*Result, error) {
	if err != nil {
		return r, in.explain(ctx, f, err)
	}
	isIntact := r.seen != nil && len(r.seen.Damage()) == 0
	if isIntact || len(r.Moves) > 0 { // the plan of a move is the remedy
		return r, nil
	}
	for _, d := range in.damage(ctx, f) {
		if isHarmless(d) {
			r.Notes = append(r.Notes, d.What()+seeStatus)
		} else {
			r.Damage = append(r.Damage, d)
		}
	}
	return r, context.Cause(ctx)
}

// isHarmless reports whether damage is no part of what the file describes, or does no harm yet.
func isHarmless(d nodeinfo.Damage) bool { return d.Kind == nodeinfo.KindExtension || d.Latent }

// isForPlans reports whether damage is an interrupted command or an emptied machine, which plans finish or name themselves.
func isForPlans(d nodeinfo.Damage) bool {
	return d.Kind == nodeinfo.KindCommand || d.Kind == nodeinfo.KindMachine
}

func (in Input) damage(ctx context.Context, f *fleet.Fleet) []nodeinfo.Damage {
	return slices.DeleteFunc(observe.Examine(ctx, f, in.Spec).Damage(), isForPlans)
}

// unreadError marks a failure to read a cluster whose API answers.
type unreadError struct{ error }

func (e unreadError) Unwrap() error { return e.error }

// explain gives the error of a cluster that does not work the damage as its cause, and the advice for that.
func (in Input) explain(ctx context.Context, f *fleet.Fleet, err error) error {
	fault, is := errors.AsType[*faults.Fault](err)
	_, unread := errors.AsType[unreadError](err)
	if !is || ctx.Err() != nil || !unread && !errors.Is(err, plan.ErrNoAPI) && fault.Code() != faults.CodeTimeout {
		return err
	}
	found := in.damage(ctx, f)
	if len(found) == 0 {
		return err
	}
	var causes []error
	var fixes []string
	if slices.ContainsFunc(found, isRenewable) {
		found = withOneExpiryPerHost(found)
		fixes = []string{"renew the expired certificates: hactl cluster renew all"}
	}
	for _, d := range found[:min(len(found), report.Most)] {
		finding := health.Finding(d, diagnosis.RepairCommand)
		causes = append(causes, errors.New(strings.TrimSpace(finding.What+"\n"+finding.Why)))
		for _, fix := range finding.Fix.Texts() {
			if !slices.Contains(fixes, fix) {
				fixes = append(fixes, fix)
			}
		}
	}
	if more := len(found) - report.Most; more > 0 {
		causes = append(causes, fmt.Errorf("and %d more, which hactl cluster status lists", more))
	}
	if errors.Is(err, plan.ErrNoAPI) { // its cause is only the symptom, and its advice a guess
		return fault.Code().Fault(fault.What, errors.Join(causes...), fixes...)
	}
	return fault.Code().Fault(fault.What, errors.Join(fault.Why, errors.Join(causes...)), append(fixes, fault.Fixes.Texts()...)...)
}

// isRenewable is false for an expired CA, and for a host whose clock is wrong.
func isRenewable(d nodeinfo.Damage) bool {
	return d.Condition == nodeinfo.Expired && len(d.Remedies) > 0
}

// withOneExpiryPerHost keeps the dozen certificates of each control plane from crowding out other damage.
func withOneExpiryPerHost(found []nodeinfo.Damage) (list []nodeinfo.Damage) {
	counts := map[string]int{}
	for _, d := range found {
		if isRenewable(d) {
			counts[d.Node]++
		}
		if !isRenewable(d) || counts[d.Node] == 1 {
			list = append(list, d)
		}
	}
	for i, d := range list {
		if count := counts[d.Node]; isRenewable(d) && count > 1 {
			list[i].Evidence = append(slices.Clip(d.Evidence), fmt.Sprintf("%d certificates of this host have expired", count))
		}
	}
	return list
}

// printTreatment writes damage with the remedies that a repair would apply.
func printTreatment(p *report.Printer, damage []nodeinfo.Damage) {
	for _, d := range damage {
		health.PrintPlanned(p, d)
	}
	p.Line("")
}

// printDamage writes damage with the advice for it.
func printDamage(p *report.Printer, damage []nodeinfo.Damage) {
	for _, d := range damage {
		printFinding(p, "damage", health.Finding(d, diagnosis.RepairCommand))
	}
}

func printFinding(p *report.Printer, heading string, f faults.Finding) {
	p.Line("%s: %s", heading, f.What)
	if f.Why != "" {
		p.Line("  why    %s", f.Why)
	}
	for _, a := range f.Fix {
		p.Line("  %-5s  %s", a.Label(), a)
	}
}
