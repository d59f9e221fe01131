package autosnapshot

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestFailedRehearsalIsReportedUntilTheNextOne(t *testing.T) {
	machine := &units.Machine{Host: hosttest.NewMemory()}
	for i, run := range []struct {
		State
		want []string
	}{
		{State{Outcome: Outcome{Ended: time.Unix(90, 0), Failure: &faults.Finding{}}, Every: time.Hour},
			[]string{"run_failed 1", "run_timestamp_seconds 90", "period_seconds 3600", "latest_timestamp_seconds 0", "unrestorable 0"}},
		{State{Outcome: Outcome{Verified: true, Problem: "a key is missing"}, Latest: time.Unix(80, 0)},
			[]string{"latest_timestamp_seconds 80", "unrestorable 1"}},
		{State{}, []string{"run_failed 0", "unrestorable 1"}},
		{State{Outcome: Outcome{Verified: true}}, []string{"unrestorable 0"}},
	} {
		check(t, run.Phase("/metrics").Apply(t.Context(), machine))
		text, err := machine.Host.ReadFile(t.Context(), "/metrics/"+metricsFile)
		check(t, err)
		for _, sample := range run.want {
			if !strings.Contains(string(text), "\nhactl_snapshot_"+sample+"\n") {
				t.Errorf("run %d lacks %q:\n%s", i, sample, text)
			}
		}
	}
}
