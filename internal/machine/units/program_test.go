package units_test

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
)

func TestProgramComesAheadOfItsUnits(t *testing.T) {
	for name, failure := range map[string]error{"Runs": nil, "DoesNotRun": errors.New("permission denied")} {
		t.Run(name, func(t *testing.T) {
			const installed = "/usr/local/bin/hactl"
			h := hosttest.NewMemory()
			for _, file := range []string{installed, "/proc/self/exe"} {
				if err := h.WriteFile(t.Context(), file, []byte("hactl"), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			h.Handle("readlink", func([]string) ([]byte, error) { return []byte(installed + "\n"), nil })
			h.Handle(units.Program, func([]string) ([]byte, error) { return nil, failure })
			h.SetService("hactl-update.path", host.ServiceStatus{})
			h.SetService("a.timer", host.ServiceStatus{})

			list := []workflow.Phase[units.Machine]{units.ProgramPhase()}
			if err := workflow.Run(t.Context(), list, &units.Machine{Host: h}, workflow.Options{}); err != nil {
				t.Fatalf("the run ends before a unit needs the copy: %v", err)
			}
			if got := units.ProgramIsCurrent(t.Context(), h); got != (failure == nil) {
				t.Errorf("the copy exists: %t", got)
			}
			timer := units.Scheduled{Name: "a", Calendar: "daily", Service: units.Service{Command: []string{units.Program}}}
			if err := timer.Install(t.Context(), h); !errors.Is(err, failure) {
				t.Errorf("the unit's installation: got %v, want %v", err, failure)
			}
		})
	}
}

func TestDryRunAnnouncesTheUnitsOfTheCopy(t *testing.T) {
	const installed = "/usr/local/bin/hactl"
	h := hosttest.NewMemory()
	if err := h.WriteFile(t.Context(), installed, []byte("hactl"), 0o755); err != nil {
		t.Fatal(err)
	}
	h.Handle("readlink", func([]string) ([]byte, error) { return []byte(installed + "\n"), nil })
	h.SetService("hactl-update.path", host.ServiceStatus{})
	dry := host.NewOverlay(h)

	list := []workflow.Phase[units.Machine]{units.ProgramPhase()}
	if err := workflow.Run(t.Context(), list, &units.Machine{Host: dry}, workflow.Options{}); err != nil {
		t.Fatal(err)
	}
	for _, unit := range []string{"hactl-update.path", "hactl-update.service"} {
		if _, err := dry.Stat(t.Context(), units.Dir+unit); err != nil {
			t.Errorf("the dry run lacks a unit: %v", err)
		}
		if _, err := h.Stat(t.Context(), units.Dir+unit); err == nil {
			t.Errorf("the dry run has written %s", unit)
		}
	}
}
