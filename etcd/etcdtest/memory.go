// Package etcdtest holds etcd.Cluster and etcd.Store in memory, for tests.
package etcdtest

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/etcd"
)

// Memory is a Cluster in memory, for tests: an overlay over members that a
// test starts and kills. It behaves as etcd does; a test says when a learner
// is in sync.
type Memory struct {
	*etcd.Overlay

	mu        sync.Mutex
	processes []*process
	learners  int           // how many there may be
	settle    time.Duration // how long until a member counts as connected
	hook      func(Method) error
	full      bool // the alarm NOSPACE is raised
}

// Method names a method of Cluster.
type Method string

// The methods.
const (
	MethodMembers    Method = "Members"
	MethodHealth     Method = "Health"
	MethodServes     Method = "Serves"
	MethodAddLearner Method = "AddLearner"
	MethodPromote    Method = "Promote"
	MethodMoveLeader Method = "MoveLeader"
	MethodRemove     Method = "Remove"
	MethodCompact    Method = "Compact"
	MethodDefragment Method = "Defragment"
	MethodDisarm     Method = "Disarm"
	MethodCheckWrite Method = "CheckWrite"
)

// process is a member that has started, and what a test has made of it.
type process struct {
	etcd.Member
	alive, synced bool
	since         time.Time // when it last started
	// Bytes of the database: those of superseded revisions, and free ones.
	superseded, free int64
	edit             func(*etcd.MemberHealth)
	cut              []string // the names of the members that it cannot reach
}

var _ etcd.Cluster = (*Memory)(nil)

// NewMemory returns a cluster with one voting member, which runs.
func NewMemory(name, peerURL string) *Memory {
	m := &Memory{learners: 1, settle: 5 * time.Second}
	m.Overlay = etcd.NewOverlay(base{m: m}, etcd.OverlayConfig{MaxLearners: m.maxLearners, Connected: m.connected})
	m.Join(name, peerURL)
	return m
}

// Join adds a voting member that has been running and connected for long, as
// if it had been there from the start.
func (m *Memory) Join(name, peerURL string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes = append(m.processes, &process{
		Member: etcd.Member{
			// It looks like one of etcd's, and is larger than those before.
			ID:   0x8e9e05c52164694c + uint64(len(m.processes)+1)<<32,
			Name: name, PeerURLs: []string{peerURL}, ClientURLs: []string{clientURL(peerURL)},
		},
		alive: true, synced: true,
	})
}

// clientURL is where a member listens for clients, if peerURL is where it
// listens for peers, as on a kubeadm node.
func clientURL(peerURL string) string {
	u, err := url.Parse(peerURL)
	if err != nil || u.Port() != "2380" {
		return peerURL + "/client"
	}
	u.Host = strings.TrimSuffix(u.Host, "2380") + "2379"
	return u.String()
}

// MaxLearners sets how many learners there may be at a time; 1 at first, as
// etcd's --max-learners.
func (m *Memory) MaxLearners(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.learners = n
}

func (m *Memory) maxLearners() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.learners
}

// Settle sets how long a member must run to count as connected: 5 s at first,
// as in etcd. Use synctest or set it to zero.
func (m *Memory) Settle(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settle = d
}

func (m *Memory) connected(id uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.processes, func(p *process) bool { return p.ID == id && time.Since(p.since) >= m.settle })
}

// Intercept makes f run before each call; an error of f is the call's error.
// A second Intercept replaces the first. f may call the methods that only
// Memory has.
func (m *Memory) Intercept(f func(Method) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = f
}

// Start runs the member with that peer URL, for the first time or after Kill.
// It returns ErrNotFound if it was not added or was removed.
func (m *Memory) Start(peerURL, name string) error {
	list, err := m.Overlay.Members(context.Background())
	i := slices.IndexFunc(list, func(l etcd.Member) bool { return l.HasPeer(peerURL) })
	if err != nil || i < 0 {
		return fmt.Errorf("start etcd member %s: %w", name, etcd.ErrNotFound)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	at := slices.IndexFunc(m.processes, func(p *process) bool { return p.ID == list[i].ID })
	if at < 0 {
		at = len(m.processes)
		m.processes = append(m.processes, &process{Member: list[i]})
	}
	p := m.processes[at]
	p.Name, p.ClientURLs = name, []string{clientURL(peerURL)}
	p.alive, p.since = true, time.Now()
	return nil
}

// Kill stops a member; it stays in the list. It returns ErrNotFound if none
// has that name.
func (m *Memory) Kill(name string) error {
	return m.change(name, func(p *process) { p.alive = false })
}

// Sync brings a started learner level with the leader, so that it may be
// promoted. It returns ErrNotFound if none has that name.
func (m *Memory) Sync(name string) error {
	return m.change(name, func(p *process) { p.synced = true })
}

// Edit makes f change what the member says of itself in each report: its
// version, size, alarms. It returns ErrNotFound if none has that name.
func (m *Memory) Edit(name string, f func(*etcd.MemberHealth)) error {
	return m.change(name, func(p *process) { p.edit = f })
}

// Cut blocks the peer port between two members. Only Peers shows it.
func (m *Memory) Cut(a, b string) error {
	return m.change(a, func(p *process) { p.cut = append(p.cut, b) })
}

// Peers returns the members that run, and from which the member is not cut off.
func (m *Memory) Peers(_ context.Context, of etcd.Member) (peers []etcd.Peer, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.IndexFunc(m.processes, func(p *process) bool { return p.ID == of.ID && p.alive })
	if i < 0 {
		return nil, etcd.ErrUnreachable
	}
	own := m.processes[i]
	for _, p := range m.processes {
		isCut := slices.Contains(own.cut, p.Name) || slices.Contains(p.cut, own.Name)
		if p != own && p.alive && !isCut {
			peers = append(peers, etcd.Peer{ID: p.ID})
		}
	}
	return peers, nil
}

// change changes the youngest process with that name.
func (m *Memory) change(name string, f func(*process)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range slices.Backward(m.processes) {
		if p.Name == name && name != "" {
			f(p)
			return nil
		}
	}
	return fmt.Errorf("etcd member %q: %w", name, etcd.ErrNotFound)
}

// begin does what comes before each call, and returns the report.
func (m *Memory) begin(ctx context.Context, method Method) (etcd.Report, error) {
	if ctx.Err() != nil {
		return etcd.Report{}, context.Cause(ctx)
	}
	m.mu.Lock()
	hook := m.hook
	m.mu.Unlock()
	if hook != nil {
		if err := hook(method); err != nil {
			return etcd.Report{}, err
		}
	}
	r, err := m.Overlay.Health(ctx)
	_, healthy := r.Voters()
	switch {
	case err != nil:
		return etcd.Report{}, err
	case healthy == 0:
		return etcd.Report{}, etcd.ErrUnreachable
	case method != MethodHealth && method != MethodServes && !r.HasQuorum():
		return etcd.Report{}, etcd.ErrNoQuorum
	}
	return r, nil
}

// Members implements Cluster.
func (m *Memory) Members(ctx context.Context) ([]etcd.Member, error) {
	r, err := m.begin(ctx, MethodMembers)
	if err != nil {
		return nil, err
	}
	return etcd.Others(r.Members, 0), nil
}

// Health implements Cluster.
func (m *Memory) Health(ctx context.Context) (etcd.Report, error) {
	return m.begin(ctx, MethodHealth)
}

// Serves implements Cluster.
func (m *Memory) Serves(ctx context.Context, clientURL string) error {
	r, err := m.begin(ctx, MethodServes)
	serves := func(h etcd.MemberHealth) bool { return h.Err == nil && slices.Contains(h.ClientURLs, clientURL) }
	if err != nil || slices.ContainsFunc(r.Members, serves) {
		return err
	}
	return fmt.Errorf("%w: %s: connection refused", etcd.ErrUnreachable, clientURL)
}

// AddLearner implements Cluster.
func (m *Memory) AddLearner(ctx context.Context, peerURL string) (etcd.Member, error) {
	if _, err := m.begin(ctx, MethodAddLearner); err != nil {
		return etcd.Member{}, err
	}
	return m.Overlay.AddLearner(ctx, peerURL)
}

// Promote implements Cluster.
func (m *Memory) Promote(ctx context.Context, id uint64) error {
	if _, err := m.begin(ctx, MethodPromote); err != nil {
		return err
	}
	return m.Overlay.Promote(ctx, id)
}

// MoveLeader implements Cluster.
func (m *Memory) MoveLeader(ctx context.Context, from, to uint64) error {
	if _, err := m.begin(ctx, MethodMoveLeader); err != nil {
		return err
	}
	return m.Overlay.MoveLeader(ctx, from, to)
}

// Remove implements Cluster.
func (m *Memory) Remove(ctx context.Context, id uint64) error {
	if _, err := m.begin(ctx, MethodRemove); err != nil {
		return err
	}
	return m.Overlay.Remove(ctx, id)
}

// base lists the processes of a Memory; all changes are the overlay's.
type base struct {
	etcd.Cluster
	m *Memory
}

func (b base) Members(ctx context.Context) ([]etcd.Member, error) {
	r, err := b.Health(ctx)
	return etcd.Others(r.Members, 0), err
}

func (b base) Health(context.Context) (etcd.Report, error) {
	b.m.mu.Lock()
	defer b.m.mu.Unlock()
	r := etcd.Report{ClusterID: MemoryClusterID}
	for _, p := range b.m.processes {
		r.Members = append(r.Members, p.health())
	}
	for i, h := range r.Members {
		if b.m.full && h.Err == nil { // that of the first member that answers
			r.Members[i].Alarms = append(slices.Clone(h.Alarms), etcd.NoSpace)
			break
		}
	}
	return r, nil
}

// index is that of the raft log.
const index = 4

// health is what a process says of itself.
func (p *process) health() etcd.MemberHealth {
	h := etcd.MemberHealth{Member: p.Member}
	h.PeerURLs, h.ClientURLs = slices.Clone(p.PeerURLs), slices.Clone(p.ClientURLs)
	if !p.alive {
		h.Err = fmt.Errorf("%w: %s: connection refused", etcd.ErrUnreachable, p.ClientURLs[0])
		return h
	}
	h.Version, h.Term, h.Applied = "3.7.3", 2, index
	h.Size, h.InUse, h.Quota = 20480+p.superseded+p.free, 16384+p.superseded, Quota
	h.Latency = time.Millisecond
	if !p.synced {
		h.Applied, h.Lag = 0, index
	}
	if p.edit != nil {
		p.edit(&h)
	}
	return h
}
