package cluster

import (
	"io"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

// RepairResult is the result of Repair. Its stages are those that have run, or else those that would.
type RepairResult struct {
	step.Plan
	// Mended is what was damaged, and no longer is.
	Mended []nodeinfo.Damage `json:"mended"`
	// Damage is what is still damaged.
	Damage []nodeinfo.Damage `json:"damage"`
	Ending
	DryRun bool `json:"dryRun,omitempty"`
	// Brief leaves the commands out of the text of a dry run.
	Brief bool `json:"-"`
}

// Code is 1 unless the cluster works, and nothing is left.
func (r *RepairResult) Code() faults.Code {
	if len(r.Damage)+len(r.Skipped)+len(r.Findings) > 0 || r.Check != nil && !r.Check.Works {
		return faults.CodeFailed
	}
	return 0
}

// Text writes the check, what was mended, and last what is left to the user.
func (r *RepairResult) Text(w io.Writer) error {
	if r.DryRun && len(r.Stages) > 0 {
		return (&Result{Plan: r.Plan, Damage: r.Damage, treats: true, Brief: r.Brief}).Text(w)
	}
	p := report.To(w)
	switch {
	case r.Code() != 0 && len(r.Stages) > 0:
		p.Line("The cluster still needs attention. The hosts keep whatever was replaced, under names with before-repair.")
	case r.Code() != 0:
		p.Line("The cluster still needs attention.")
	case len(r.Stages) > 0 && len(r.Mended) == 0:
		p.Line("The cluster works now, but hactl cannot tell that a repair has helped. The fault may return.")
	case len(r.Stages) > 0:
		p.Line("Repaired. The hosts keep whatever was replaced, under names with before-repair.")
	default:
		p.Line("Found no damage, and changed nothing.")
	}
	if r.Check != nil {
		p.Line("")
	}
	if r.Check != nil && r.Check.Works {
		r.Check.Summary(p)
	} else if r.Check != nil {
		p.Err = r.Check.Text(w)
	}
	if r.Check != nil && len(r.Mended)+len(r.Notes)+len(r.Advice)+len(r.Damage)+len(r.Skipped)+len(r.Findings) > 0 {
		p.Line("")
	}
	for _, d := range r.Mended {
		p.Line("fixed: %s", d.WhatWas())
	}
	for _, note := range r.Notes {
		p.Line("note: %s", note)
	}
	r.printAdvice(p)
	for _, d := range r.Damage {
		health.PrintLeft(p, d)
	}
	for _, f := range slices.Concat(r.Skipped, r.Findings) {
		printFinding(p, "left to you", f)
	}
	return p.Err
}
