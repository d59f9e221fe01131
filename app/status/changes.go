package status

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/machinestate"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/port/host"
)

// addChanges mentions the recorded files that have changed. If something fails, it also says what has changed on
// this machine, as far as the time since began allows.
func addChanges(ctx context.Context, a *app.App, in Input, began time.Time, s *health.Status) {
	if !in.Diagnose || in.OnlyObjects || in.Kubeconfig != "" {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, began.Add(cmp.Or(in.Timeout, health.DefaultTimeout)))
	defer cancel()
	isEvidence := func(line string) bool {
		return slices.ContainsFunc(s.Damage, func(d nodeinfo.Damage) bool { return slices.Contains(d.Evidence, line) })
	}
	if lines := slices.DeleteFunc(repair.ChangedFiles(ctx, a), isEvidence); len(lines) > 0 && ctx.Err() == nil {
		s.Advise(nodeinfo.Say(strings.Join(lines, "\n")))
	}
	if s.Healthy {
		return
	}
	if r := machinestate.Examine(ctx, host.AsMachine(a.Host)); len(r.Changes) > 0 {
		s.Advise(nodeinfo.Say("on this machine, " + r.Summary(machinestate.Symptom{})))
	}
}
