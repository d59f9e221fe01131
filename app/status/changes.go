package status

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health"
)

// reportManualChanges advises what hactl diff shows.
func (x *session) reportManualChanges(ctx context.Context, s *health.Status) {
	if s.Rotation != nil || s.Nodes.Error != "" {
		return
	}
	ctx, cancel := x.limited(ctx)
	defer cancel()
	r, err := upgrade.Diff(ctx, x.app, upgrade.DiffInput{Kubeconfig: x.in.Kubeconfig}, func(string) {}, func(workflow.Event) {})
	if err != nil {
		s.Incomplete = s.Incomplete || ctx.Err() != nil
		s.Advise(faults.Here.Run("manual changes were not checked. To see them", "hactl diff"))
		return
	}
	var names []string
	for _, it := range r.Differences {
		names = append(names, it.Name)
	}
	if len(names) > 0 {
		s.Advise(faults.Here.Run("these differ from the cluster's configuration: "+report.Names(names, report.Most)+". To see how", "hactl diff"))
	}
}

// reportChanges mentions the recorded files that have changed. If something fails, it also says what has changed on
// this machine, as far as the time allows.
func (x *session) reportChanges(ctx context.Context, s *health.Status) {
	ctx, cancel := context.WithDeadline(ctx, x.began.Add(x.timeout()))
	defer cancel()
	isEvidence := func(line string) bool {
		return slices.ContainsFunc(s.Damage, func(d nodeinfo.Damage) bool { return slices.Contains(d.Evidence, line) })
	}
	if lines := slices.DeleteFunc(repair.ChangedFiles(ctx, x.app), isEvidence); len(lines) > 0 && ctx.Err() == nil {
		s.Advise(faults.Say(strings.Join(lines, "\n")))
	}
	if s.Healthy {
		return
	}
	if r := machinestate.Examine(ctx, x.app.Host); len(r.Changes) > 0 {
		s.Advise(faults.Say("on this machine, " + r.Summary(machinestate.Symptom{})))
	}
}
