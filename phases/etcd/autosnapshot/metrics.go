package autosnapshot

import (
	"context"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	metricsFile  = "hactl_snapshots.prom"
	unrestorable = "hactl_snapshot_unrestorable"
)

// State is what the metrics of a node say after a run.
type State struct {
	Outcome
	Every time.Duration
	// Latest is the time of this node's latest snapshot, zero if it has none.
	Latest time.Time
}

// Phase writes the metrics into a directory.
func (s State) Phase(dir string) workflow.Phase[units.Machine] {
	file := path.Join(dir, metricsFile)
	return workflow.Phase[units.Machine]{
		Name: "metrics", Title: "write the metrics", Writes: []string{file},
		Apply: func(ctx context.Context, machine *units.Machine) error {
			failedRehearsal := s.Problem != ""
			if !s.Verified { // the result of the last rehearsal stands until the next
				earlier, _ := machine.Host.ReadFile(ctx, file)
				failedRehearsal = strings.Contains(string(earlier), "\n"+unrestorable+" 1\n")
			}
			var m units.Metrics
			m.Flag("hactl_snapshot_run_failed", "Whether the last run of the timer failed.", s.Failure != nil)
			m.Gauge("hactl_snapshot_run_timestamp_seconds", "When the last run of the timer ended.", s.Ended.Unix())
			m.Flag(unrestorable, "Whether the last rehearsal of a restore on this host failed.", failedRehearsal)
			m.Gauge("hactl_snapshot_period_seconds", "The time between two snapshots of the cluster.", int64(s.Every.Seconds()))
			m.Gauge("hactl_snapshot_latest_timestamp_seconds", "When this host last saved a snapshot; 0 if never.", max(s.Latest.Unix(), 0))
			return m.Write(ctx, machine.Host, file)
		},
	}
}
