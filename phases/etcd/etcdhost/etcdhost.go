// Package etcdhost makes a host a member of an etcd cluster that runs on hosts
// of its own, outside the Kubernetes clusters that use it: the first member or
// a further one. It owns how etcd runs on such a host, as a static pod of a kubelet
// without a cluster or as a service, and the host's data directory. It never
// touches a kubelet that belongs to a cluster, nor another host's member.
//
// It opens its own connections, without a port.
package etcdhost

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"path"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Task is the input of the phases. It keeps what this run has made, so a use case
// passes the same one to every call.
type Task struct {
	Host host.Host
	// Name is the member's, Address where clients and peers reach it.
	Name    string
	Address netip.Addr
	// Runtime is how etcd runs; ChooseRuntime finds it, and Program and Kubelet,
	// which are the paths of the two programs.
	Runtime          Runtime
	Program, Kubelet string
	// CertDir, DataDir and Manifests are directories without white space.
	CertDir, DataDir, Manifests string
	// Image and CRISocket are those of a static pod.
	Image, CRISocket string
	Timeouts         config.Timeouts
	// Endpoints are the client URLs of members that a join was given; empty for
	// init.
	Endpoints []string
	Etcd      membership.Dial // with this host's own client certificate
	// Tuning has further flags of etcd, by name.
	Tuning map[string]string
	// Lock waits until no other host restarts its member; nil does not wait.
	Lock func(ctx context.Context, endpoints []string) (held context.Context, release func(), err error)
	// Reach tries whether a TCP address answers; nil asks the network.
	Reach func(ctx context.Context, address string) error
	// Sync measures how long fsync takes in a directory: the 99th percentile
	// of some small writes. Nil leaves that check out.
	Sync func(ctx context.Context, dir string) (time.Duration, error)
	// Restored reports whether the data on this host is that of a snapshot, with which the
	// first member begins; nil means that it is not.
	Restored func(context.Context) bool
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Imagined says that no etcd is really started: a dry run.
	Imagined bool

	made membership.Made
	// quota is the largest one among the other members, zero until it is known.
	quota int64
}

// Before is how many members voted before this run gave this host's its vote;
// zero if it did not.
func (t *Task) Before() int { return t.made.Before() }

// PeerURL is where the other members reach this host's.
func (t *Task) PeerURL() string { return etcd.PeerURL(t.Address.String()) }

// ClientURL is where clients reach this host's member.
func (t *Task) ClientURL() string { return etcd.ClientURL(t.Address.String()) }

// own returns this host's member for package membership.
func (t *Task) own() *membership.Member {
	return &membership.Member{
		Name: t.Name, Address: t.Address,
		Files: t.Host, Disk: t.Host, DataDir: t.DataDir, LogDir: nodefiles.WAL(t.DataDir),
		Timeouts: t.Timeouts, Now: t.Now, Dial: t.dial, Refuse: t.refuse,
		Find:    func(context.Context) ([]string, error) { return t.Endpoints, nil },
		Machine: membership.Machine{OnDisk: t.onDisk, IsRight: t.isRight, Put: t.putInTurn, Halt: t.halt, Crashed: t.crashed},
		Words:   t.words(),
		Made:    &t.made,
	}
}

// Data says whose data this host has, nil if it has none.
func (t *Task) Data(ctx context.Context) (*etcd.Owner, error) { return t.own().Owner(ctx) }

// newCluster is the start of a new cluster.
func (t *Task) newCluster() etcd.Initial { return etcd.Founding(t.Name, t.PeerURL()) }

// setup gives the same flags in both runtimes, and the same as those of a member
// on a control plane. It does not set max-learners: with etcd's own limit of
// one, the hosts that join wait for each other.
func (t *Task) setup() etcd.Setup {
	return etcd.Setup{Name: t.Name, Address: t.Address, CertDir: path.Join(t.CertDir, "etcd"), DataDir: t.DataDir}
}

// dial connects to etcd. A host without certificates is a fault.
func (t *Task) dial(ctx context.Context, endpoints []string) (etcd.Cluster, func() error, error) {
	cluster, hangUp, err := t.Etcd(ctx, endpoints)
	if errors.Is(err, fs.ErrNotExist) {
		err = noCertificates(err)
	}
	return cluster, hangUp, err
}

// MemberPhase is phase member of etcd init: the first member of a new cluster.
func MemberPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:    "member",
		Title:   "set up the first etcd member, as a static pod or a service",
		Flags:   []string{"data-dir", "runtime", "cri-socket", "image-repository", "etcd-arg"},
		Writes:  []string{staticpod.Path(config.ManifestsDir, etcdmember.PodName) + " or " + etcdmember.UnitFile, config.DefaultEtcdDir},
		Observe: observeFirst,
		Apply:   applyFirst,
	}
}

func observeFirst(ctx context.Context, t *Task) (workflow.State, error) {
	if err := t.checkNewCluster(ctx); err != nil {
		return workflow.Missing, err
	}
	return workflow.DoneIf(t.isRight(ctx, t.newCluster()))
}

// checkNewCluster refuses to begin a new cluster on a host that has a member, or the
// data of one.
func (t *Task) checkNewCluster(ctx context.Context) error {
	have, err := t.onDisk(ctx)
	if err != nil {
		return err
	}
	if have != nil && have.State == etcd.StateExisting {
		return t.joinedAlready()
	}
	data, err := t.Data(ctx)
	if err != nil {
		return err
	}
	if have == nil && data != nil && (t.Restored == nil || !t.Restored(ctx)) {
		return t.strayData(data)
	}
	return nil
}

func applyFirst(ctx context.Context, t *Task) error {
	if err := t.checkNewCluster(ctx); err != nil {
		return err
	}
	return t.own().Put(ctx, t.newCluster())
}
