package wipe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

// misdated is a machine whose journal was written by a wrong clock.
type misdated struct {
	host.Host
	by time.Duration
}

func (h misdated) Stat(ctx context.Context, file string) (host.Info, error) {
	info, err := h.Host.Stat(ctx, file)
	if err == nil && file == nodefiles.JournalPath {
		info.Changed = info.Changed.Add(h.by)
	}
	return info, err
}

func TestRecordIsStaleOnlyAfterAnotherJoin(t *testing.T) {
	for _, by := range []time.Duration{24 * time.Hour, 0, -24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, nodeinfo.ControlPlane)
			m.Host = misdated{Host: m.Host, by: by}
			m.write(nodefiles.JournalPath, []byte("join"))
			if err := BeginPhase().Apply(t.Context(), &m.Task); err != nil {
				t.Fatal(err)
			}
			if IsStale(t.Context(), m.Host) {
				t.Errorf("with a journal that is off by %s, a new record is stale", by)
			}
			time.Sleep(time.Hour)
			if err := m.Host.Remove(t.Context(), nodefiles.JournalPath); err != nil {
				t.Fatal(err)
			}
			m.write(nodefiles.JournalPath, []byte("join"))
			if !IsStale(t.Context(), m.Host) {
				t.Errorf("with a journal that is off by %s, the record outlasts a join", by)
			}
		})
	}
}
