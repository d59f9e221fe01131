package etcdupgrade

import (
	"context"
	"fmt"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// member writes a raft snapshot after each 10,000 entries.
type member struct {
	files host.Files
	index int
}

func (m *member) AppendNoOps(ctx context.Context, n int) error {
	m.index += n
	return m.files.WriteFile(ctx, fmt.Sprintf("/data/member/snap/2-%016x.snap", m.index/10_000*10_000), nil, 0o600)
}

func TestNewSnapshotComesAfterAllPresentEntries(t *testing.T) {
	m := &member{files: hosttest.NewMemory()}
	flags := map[string]string{"data-dir": "/data", "snapshot-count": "10000"}
	err := m.AppendNoOps(t.Context(), 12_000)
	if err == nil {
		err = ForceNewSnapshot(t.Context(), m.files, func(name string) string { return flags[name] }, "3.6.5-0", m)
	}
	if err != nil || m.index < 20_000 || m.index >= 20_000+batch {
		t.Errorf("the log ends at %d: %v", m.index, err)
	}
}
