package status

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
)

// startDiagnosis examines this node and the cluster's objects beside the other checks. The returned
// function waits for the result, and reports whether the time was too short. Why else the objects
// cannot be read shows in the other findings.
func startDiagnosis(ctx context.Context, a *app.App) func() (_ []nodeinfo.Damage, late bool) {
	var own, objects []nodeinfo.Damage
	var ownLate, objectsLate bool
	var examining sync.WaitGroup
	examining.Go(func() {
		own = repair.Diagnose(ctx, a)
		ownLate = ctx.Err() != nil
	})
	examining.Go(func() {
		objects, _ = repair.DiagnoseObjects(ctx, a)
		objectsLate = ctx.Err() != nil
	})
	return func() ([]nodeinfo.Damage, bool) {
		examining.Wait()
		return slices.Concat(own, objects), ownLate || objectsLate
	}
}

// withoutKnownWebhooks leaves out a webhook that a finding already quotes as refusing the addons' pods.
func withoutKnownWebhooks(damage []nodeinfo.Damage, findings []phases.Finding) []nodeinfo.Damage {
	return slices.DeleteFunc(damage, func(d nodeinfo.Damage) bool {
		quoted := `"` + d.Thing[strings.LastIndex(d.Thing, " ")+1:] + `"`
		return d.Kind == nodeinfo.KindExtension && slices.ContainsFunc(findings, func(f phases.Finding) bool { return strings.Contains(f.What, quoted) })
	})
}
