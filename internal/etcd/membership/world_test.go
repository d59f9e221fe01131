package membership_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	dataDir = "/srv/etcd"
	logDir  = dataDir + "/member/wal"
	segment = logDir + "/0000000000000000-0000000000000000.wal"
)

// box is a machine of the address 10.0.0.2, beside a cluster of etcd-1. Its
// etcd comes up a second after it was put there.
type box struct {
	*hosttest.Memory
	t    *testing.T
	etcd *etcdtest.Memory

	mu       sync.Mutex
	told     []etcd.Initial
	has      bool
	made     membership.Made
	idle     bool  // nothing is started
	crashed  error // what the machine tells of its member
	restarts int
}

func newBox(t *testing.T) *box {
	return &box{Memory: hosttest.NewMemory(), t: t, etcd: etcdtest.NewMemory("etcd-1", peer(1))}
}

func peer(n int) string { return fmt.Sprintf("https://10.0.0.%d:2380", n) }

func (b *box) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// member is this machine's, as a family describes it.
func (b *box) member() *membership.Member {
	m := &membership.Member{
		Name: "etcd-2", Address: netip.MustParseAddr("10.0.0.2"),
		Files: b, DataDir: dataDir, LogDir: logDir,
		Machine: membership.Machine{OnDisk: b.onDisk, IsRight: b.isRight, Put: b.put, Halt: b.halt, Crashed: b.fails, Restart: b.restart},
		Words: membership.Words{
			Machine: "box", Peer: "other box", Again: "AGAIN", Remove: "REMOVE", Leave: "LEAVE",
			Address: "ADDRESS", Directory: "DIRECTORY", MakeRoom: faults.Words("MAKE ROOM"),
			Logs: faults.Words("LOGS"), PeerLogs: "PEER LOGS", Reach: []string{"REACH"}, Lost: faults.Say("LOST"),
		},
	}
	m.Dial = func(context.Context, []string) (etcd.Cluster, func() error, error) {
		return b.etcd, func() error { return nil }, nil
	}
	m.Find = func(context.Context) ([]string, error) { return []string{"https://10.0.0.1:2379"}, nil }
	m.Made = &b.made
	m.Timeouts.Default()
	return m
}

func (b *box) join() *membership.Join {
	return b.member().Join(b.etcd, []string{"https://10.0.0.1:2379"})
}

func (b *box) onDisk(context.Context) (*etcd.Initial, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.has {
		return nil, nil
	}
	last := b.told[len(b.told)-1]
	return &last, nil
}

func (b *box) isRight(_ context.Context, in etcd.Initial) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.has && b.told[len(b.told)-1] == in, nil
}

func (b *box) put(ctx context.Context, in etcd.Initial) error {
	if _, err := b.Stat(ctx, dataDir); errors.Is(err, fs.ErrNotExist) {
		b.must(b.Mkdir(ctx, dataDir, 0o700))
	}
	b.mu.Lock()
	b.told, b.has = append(b.told, in), true
	idle := b.idle
	b.mu.Unlock()
	if !idle {
		time.AfterFunc(time.Second, func() { b.boot(in) })
	}
	return nil
}

func (b *box) halt(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.has = false
	_ = b.etcd.Kill("etcd-2") // if it runs
	return nil
}

func (b *box) fails(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.crashed
}

func (b *box) restart(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.restarts++
	return nil
}

// boot is etcd.
func (b *box) boot(in etcd.Initial) {
	ctx := context.Background()
	if have, _ := b.onDisk(ctx); have == nil || *have != in {
		return // it was taken away, or told something else
	}
	members, err := b.etcd.Members(ctx)
	if err != nil {
		return
	}
	if _, err := b.Stat(ctx, segment); err != nil {
		if etcdtest.FirstStart(in.Cluster, members) != nil {
			return
		}
		i := slices.IndexFunc(members, func(m etcd.Member) bool { return m.HasPeer(peer(2)) })
		b.log(members[i].ID)
	}
	b.must(errors.Join(b.etcd.Start(peer(2), "etcd-2"), b.etcd.Sync("etcd-2")))
}

// log is a member's data.
func (b *box) log(id uint64) {
	b.must(b.WriteFile(context.Background(), segment, etcdtest.LogHead(id, etcdtest.MemoryClusterID), 0o600))
}

func (b *box) learner(n int) uint64 {
	b.t.Helper()
	m, err := b.etcd.AddLearner(b.t.Context(), peer(n))
	b.must(err)
	return m.ID
}

func (b *box) roles() string {
	b.t.Helper()
	list, err := b.etcd.Members(b.t.Context())
	b.must(err)
	return etcdtest.Roles(list)
}

// outcome is how a join ended and what it told.
type outcome struct {
	err    error
	before int
	told   []string
}

func (o outcome) tells(text string) bool { return strings.Contains(strings.Join(o.told, "\n"), text) }

// run joins as a family does.
func (b *box) run(ctx context.Context) (o outcome) {
	b.made = membership.Made{}
	apply := func(ctx context.Context, _ *struct{}) error {
		m := b.member()
		if _, err := m.Check(ctx); err != nil {
			return err
		}
		return m.Apply(ctx)
	}
	o.err = workflow.Run(ctx, []workflow.Phase[struct{}]{{Name: "join", Apply: apply}}, &struct{}{}, workflow.Options{Notify: func(e workflow.Event) {
		if e.Kind == workflow.Progress || e.Kind == workflow.Warning {
			o.told = append(o.told, e.Reason)
		}
	}})
	o.before = b.made.Before()
	return o
}
