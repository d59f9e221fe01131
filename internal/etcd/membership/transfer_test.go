package membership_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
)

// receiving is a box to which a database comes at 1 MiB a second.
type receiving struct {
	*box
	began time.Time
}

func (r receiving) Stat(ctx context.Context, name string) (host.Info, error) {
	if !strings.HasPrefix(name, dataDir+"/member/snap") {
		return r.box.Stat(ctx, name)
	}
	return host.Info{Names: []string{"tmp1"}, Size: int64(time.Since(r.began).Seconds()) << 20}, nil
}

func TestJoinWaitsWhileDataArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		b.idle = true
		m := b.member()
		m.Files = receiving{b, time.Now()}
		time.AfterFunc(2*m.Timeouts.ControlPlane, func() {
			in, _ := b.onDisk(t.Context())
			b.boot(*in)
		})
		b.must(m.Apply(t.Context()))
	})
}

func TestJoinNeedsSpace(t *testing.T) {
	b := newBox(t)
	b.must(b.etcd.Edit("etcd-1", func(m *etcd.MemberHealth) { m.Size = 2e9 }))
	b.Handle("df", func([]string) ([]byte, error) { return []byte("/dev/a 9000000 8000000 1000000 89% /\n"), nil })
	m := b.member()
	m.Disk = b
	if err := m.Apply(t.Context()); err == nil || !strings.Contains(err.Error(), "not enough space") || len(b.told) > 0 {
		t.Errorf("%v; started with %v", err, b.told)
	}
}
