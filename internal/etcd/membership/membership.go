// Package membership brings this machine's member into an etcd cluster, in the
// order learner, started, in sync, vote, and takes a member out again. It owns
// what control planes and hosts that only run etcd have in common, so it is not
// a phase family, and families may import it. The families say how etcd
// runs on the machine and which commands people type. It never touches another
// machine's member.
package membership

import (
	"context"
	"net/netip"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// The configuration fields of the limits.
const (
	limitEtcd  = "timeouts.etcdAPICall"
	limitStart = "timeouts.controlPlaneComponentHealthCheck"
)

// Dial connects to an etcd cluster through any of the endpoints. The caller
// calls the function that is returned to close the connection.
type Dial func(ctx context.Context, endpoints []string) (etcd.Cluster, func() error, error)

// Member is this machine's member.
type Member struct {
	Name    string
	Address netip.Addr // where clients and peers reach it
	Files   host.Files
	// Disk is asked for its free space, unless it is nil.
	Disk host.Host
	// DataDir is etcd's data directory, LogDir that of its write-ahead log.
	DataDir, LogDir string
	// Timeouts.Etcd is how long etcd may take for each change, and
	// Timeouts.ControlPlane how long a member may take to start.
	Timeouts config.Timeouts
	// API has the Lease by which the machines add their members in turn. If it
	// is nil, the learners are the queue, and one that is ahead may take as long
	// to start.
	API kube.API
	// Find returns the client URLs of other members, and Dial connects to them
	// with this machine's own client certificate.
	Find func(context.Context) ([]string, error)
	Dial Dial
	// Refuse returns a further reason to refuse a join; nil means that the
	// family has none.
	Refuse  func(View, etcd.Course) error
	Now     func() time.Time // nil means time.Now
	Machine Machine
	Words   Words
	// Made is shared by all calls of one run.
	Made *Made
}

// Machine is how etcd runs on this machine. A run that was killed is continued
// by calling the same functions again.
type Machine struct {
	// OnDisk reads the initial cluster from etcd's configuration, nil if the
	// machine has no etcd. It refuses the configuration of another member.
	OnDisk func(context.Context) (*etcd.Initial, error)
	// IsRight reports whether the member is set up as it should be for that
	// initial cluster.
	IsRight func(context.Context, etcd.Initial) (bool, error)
	// Put makes the data directory and starts the member with that initial
	// cluster.
	Put func(context.Context, etcd.Initial) error
	// Halt stops the member so that it does not start again.
	Halt func(context.Context) error
	// Crashed returns why the member will not start, nil while it may. A nil
	// function means that it is not known.
	Crashed func(context.Context) error
	// Restart ends the member, which then restarts by itself. A nil
	// function means that it is never done.
	Restart func(context.Context) error
}

// PeerURL is where the other members reach this machine's.
func (m *Member) PeerURL() string { return etcd.PeerURL(m.Address.String()) }

// ClientURL is where clients reach this machine's member.
func (m *Member) ClientURL() string { return etcd.ClientURL(m.Address.String()) }

// Is reports whether an entry of the member list is this machine's.
func (m *Member) Is(other etcd.Member) bool { return other.HasPeer(m.PeerURL()) }

func (m *Member) now() time.Time {
	if m.Now == nil {
		return time.Now()
	}
	return m.Now()
}

// crashed returns why the member will not start, nil while it may.
func (m *Member) crashed(ctx context.Context) error {
	if m.Machine.Crashed == nil {
		return nil
	}
	return m.Machine.Crashed(ctx)
}

// Join adds a member to a cluster in steps: ReadState, Course, Start, Promote,
// and Rollback if one of them fails. Each step can be repeated by a later
// process. All errors that a person can act on are faults.
type Join struct {
	own       *Member
	cluster   etcd.Cluster
	endpoints []string
	stuck     stuckLearner
}

// Join returns a join to the cluster that the endpoints belong to. The caller
// closes the cluster.
func (m *Member) Join(cluster etcd.Cluster, endpoints []string) *Join {
	return &Join{own: m, cluster: cluster, endpoints: endpoints, stuck: stuckLearner{restart: m.Machine.Restart, hasData: m.hasSnapshot}}
}
