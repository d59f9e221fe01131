package rotateca

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// The outcomes.
const (
	finished   = "finished"
	rolledBack = "rolled-back"
)

func (t *Task) report(ctx context.Context) (_ *Result, err error) {
	r := &t.result
	r.Restarted = slices.Compact(slices.Sorted(slices.Values(r.Restarted)))
	r.Rotation = nodeinfo.Rotation{Kind: string(rotation.CA), Finished: t.record == nil}
	if t.record == nil {
		t.reportEnd(ctx)
		return r, nil
	}
	r.Keys = t.plan.keys()
	r.Rotation.Stage, r.Rotation.Stages, r.Rotation.Command = t.record.Stage, t.record.Stages, t.stage().goal().args()
	if t.Plane == nil {
		return r, nil
	}
	if file := t.file(nodefiles.RotationKey); nodefiles.Any(ctx, t.Host, file) {
		r.KeyFile = file
	}
	if _, t.record.Others, err = t.pending(ctx); err != nil {
		return nil, err
	}
	if len(t.record.Others) > 0 { // a worker may have joined since the proof
		t.record.Paused, t.record.Command = false, r.Rotation.Command
	}
	if r.Rotation, err = t.store().Progress(ctx, t.record); err != nil || !t.record.Paused {
		return r, err
	}
	r.Notes = t.unseenDependents()
	r.Dependents, err = t.dependents(ctx)
	return r, err
}

// reportEnd describes the last rotation of this host, if there was one.
func (t *Task) reportEnd(ctx context.Context) {
	r := &t.result
	p, err := parsePlan(t.state.Data[planField])
	if err != nil {
		return
	}
	if r.Keys, r.Outcome = p.keys(), finished; t.state.Stage == withdraw {
		r.Outcome = rolledBack
		r.Notes = []string{"Certificates and tokens that the new keys have signed are no longer valid."}
		return
	}
	for _, k := range r.Keys {
		if others := len(t.anchorsOf(ctx, k)) - 1; others > 0 {
			r.Notes = append(r.Notes, fmt.Sprintf("%s also trusts %d unrelated keys: check them.", t.layout.anchors[k], others))
		}
	}
	if p.has(FrontProxyCA) {
		r.Notes = append(r.Notes, "Restart aggregated API servers that read front-proxy-ca only when they start: they still accept the old one.")
	}
	r.Notes = append(r.Notes,
		"Older snapshots restore the old keys. Save a new one: hactl etcd snapshot save",
		"To join nodes again: hactl token create --print-join-command, or hactl token rotate --shared")
}

// Text writes the result for people.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	stage, next := rotation.Describe(r.Rotation)
	switch {
	case r.Outcome == rolledBack:
		stage = "The CA rotation was rolled back."
	case r.Rotation.Finished && r.Outcome == "":
		stage = "No CA rotation is in progress."
	}
	p.Line("")
	p.Line("%s", stage)
	if r.KeyFile != "" {
		p.Line("Other control planes and etcd hosts need a copy of %s.", r.KeyFile)
	}
	for _, line := range append(summarize(r.Dependents), r.Notes...) {
		p.Line("  %s", line)
	}
	if next != "" {
		p.Line("%s", next)
	}
	return p.Err
}
