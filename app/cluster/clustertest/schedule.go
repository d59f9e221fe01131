package clustertest

import (
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/health"
)

// SnapshotTimer is the unit of the timer that saves snapshots.
const SnapshotTimer = "/etc/systemd/system/hactl-snapshots.timer"

// schedule is etcd snapshot schedule enable, and disable.
func (p *process) schedule() error {
	if !p.has("enable") {
		p.m.removeTimer(defaults.Snapshots)
		p.m.Disk[defaults.Snapshots.DeclinedFile()] = "declined"
		p.m.Snapshots = nil
		return nil
	}
	if p.m.Role != nodeinfo.ControlPlane && p.m.Role != nodeinfo.EtcdHost {
		return refusal("this machine has neither a member of etcd nor an API server")
	}
	if err := p.checkKeyless(); err != nil {
		return err
	}
	return p.m.installSnapshots(p.argv[5:])
}

func (m *Machine) installSnapshots(flags []string) error {
	err := m.installTimer(defaults.Snapshots)
	if err == nil {
		m.Snapshots = flags
	}
	return err
}

func (p *process) checkKeyless() error {
	if p.has("--keyless") && p.m.Disks.Exposes() {
		return refusal("this host saves no keyless snapshots")
	}
	return nil
}

// followSnapshots gives a joining control plane the keyless timer of the others, unless it skips that phase.
func (p *process) followSnapshots(skipped []string) {
	mayHaveOne := snapshot.DatastoreObstacle(p.Config) == "" && !p.m.Disks.Exposes()
	isMissing := p.m.defaultState(defaults.Snapshots) == nodeinfo.DefaultMissing
	if !mayHaveOne || !isMissing || slices.Contains(skipped, autosnapshot.PhaseName) {
		return
	}
	if state := p.snapshotState(); state != nil && state.Keyless {
		flags := []string{"--directory=" + snapshot.Dir, "--every=12h0m0s", "--keep=5", "--verify-every=7", "--keyless"}
		_ = p.m.installSnapshots(flags) // the machine has a record of it
	}
}

// snapshotState returns nil unless a control plane has a timer.
func (w *World) snapshotState() (state *health.Snapshots) {
	for _, name := range slices.Sorted(maps.Keys(w.Machines)) {
		m := w.Machines[name]
		if m.Role == nodeinfo.ControlPlane && len(m.Snapshots) > 0 && (state == nil || state.Keyless) {
			state = &health.Snapshots{EverySeconds: 43200, Node: name, Latest: new(time.Now()), Keyless: slices.Contains(m.Snapshots, "--keyless")}
		}
	}
	return state
}
