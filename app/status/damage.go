package status

import (
	"context"
	"slices"
	"sync"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// startDiagnosis examines this node and the cluster's objects beside the other checks. The returned
// function waits for the result, and reports whether the time was too short. Why else the objects
// cannot be read shows in the other findings.
func startDiagnosis(ctx context.Context, a *app.App, onlyObjects bool) func() (_ []nodeinfo.Damage, late bool) {
	var own, objects []nodeinfo.Damage
	var ownLate, objectsLate bool
	var examining sync.WaitGroup
	if !onlyObjects {
		examining.Go(func() {
			own = repair.Diagnose(ctx, a)
			ownLate = ctx.Err() != nil
		})
	}
	examining.Go(func() {
		objects, _ = repair.DiagnoseObjects(ctx, a)
		objectsLate = ctx.Err() != nil
	})
	return func() ([]nodeinfo.Damage, bool) {
		examining.Wait()
		return slices.Concat(own, objects), ownLate || objectsLate
	}
}
