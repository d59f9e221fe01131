package unasked_test

import (
	"context"
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
)

// Otherwise status would call the user's timer missing, and advise to replace it by the default one.
func TestFailedChangeLeavesAWorkingTimerPresent(t *testing.T) {
	h, d := hosttest.NewMemory(), defaults.Snapshots
	if err := h.WriteFile(t.Context(), units.Dir+d.Timer, []byte("[Timer]\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	h.SetService(d.Timer, host.ServiceStatus{Active: true, Enabled: true})
	change := unasked.Install(d, workflow.Phase[unasked.Offer]{
		Name:    "snapshots",
		Observe: func(context.Context, *unasked.Offer) (workflow.State, error) { return workflow.Missing, nil },
		Apply:   func(context.Context, *unasked.Offer) error { return errors.New("the new directory is read-only") },
	}, func(o *unasked.Offer) (host.Host, *unasked.Offer) { return h, o })
	if change.Apply(t.Context(), &unasked.Offer{}) == nil {
		t.Error("the failure is hidden")
	}
	if state := unasked.State(t.Context(), h, d); state != nodeinfo.DefaultPresent {
		t.Errorf("the timer is %q", state)
	}
}
