package app_test

import (
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
)

// TestApproverBusy: the approver reads these two settings before each decision. If it gave up on
// a slow API server, no kubelet would get its certificates.
func TestApproverBusy(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		api := apptest.Busy(w.Ports()).DialAPI(w.Host, "", nil)
		if strict, err := app.StrictIdentity(t.Context(), api); strict || err != nil {
			t.Errorf("strict: %t, %v", strict, err)
		}
		if hardened, err := app.HardenedCluster(t.Context(), api); hardened != nil || err != nil {
			t.Errorf("hardened: %v, %v", hardened, err)
		}
	})
}
