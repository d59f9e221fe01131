package clustertest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// accepts checks a fence, which may be nil. A full disk takes a record only in the place of another one.
func (m *Machine) accepts(f *remote.Fence) bool {
	if f == nil {
		return true
	}
	if record := m.lastRun(); Sum(record) != f.Found && !strings.Contains(record, f.Run) {
		return false
	}
	if f.Record == "" {
		return true
	}
	record := fmt.Sprintf("%-*s\n", remote.RecordSize-1, f.Record)
	if _, exists := m.Disk[f.File]; exists || !m.DiskFull {
		m.Disk[f.File] = record
		m.spareLastRun = ""
	} else {
		m.spareLastRun = record
	}
	return true
}

func (m *Machine) lastRun() string { return cmp.Or(m.spareLastRun, m.Disk[state.LastRunFile]) }

// Sleep suspends the operator's machine: it sends and learns nothing until Wake, and its locks lapse. An exchange that
// Machine.Hinder has been asked about is sent only afterwards. Call it within that function or World.Before.
func (o *Operator) Sleep() {
	awake := make(chan struct{})
	o.awake = awake
	time.AfterFunc(nodeinfo.HeartbeatLimit, func() {
		o.World.mu.Lock()
		defer o.World.mu.Unlock()
		for _, m := range o.World.Machines {
			if o.awake == awake && m.holder != "" && m.heldOver.operator == o {
				m.holder = ""
				m.lapse()
			}
		}
	})
}

// Wake ends Sleep. The machine has lost its connections, or with keepsLinks only those to hosts that are gone.
func (o *Operator) Wake(keepsLinks bool) {
	o.World.mu.Lock()
	defer o.World.mu.Unlock()
	for _, l := range o.links {
		isGone := l.machine.Off || !slices.Contains(slices.Collect(maps.Values(o.World.Machines)), l.machine)
		if !keepsLinks || isGone {
			l.cut()
		}
	}
	close(o.awake)
	o.awake = nil
}

// awaitWaking reports whether the machine was asleep.
func (o *Operator) awaitWaking() bool {
	o.World.mu.Lock()
	awake := o.awake
	o.World.mu.Unlock()
	if awake != nil {
		<-awake
	}
	return awake != nil
}

// stayAwake holds an exchange back while the machine sleeps, and until its holds have ended. Those stand for the
// clock, which tells a real process at once that it has slept.
func (o *Operator) stayAwake() {
	if o.awaitWaking() {
		time.Sleep(time.Millisecond)
	}
}
