// Package health reports the state of a cluster as seen from one control-plane
// node, and what needs attention. It changes nothing. All sources are queried
// concurrently, each with its own time limit, so that one that does not answer
// does not delay the others.
package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Report is the state of a cluster at one moment. A part that could not be fetched
// is empty, and its Error says why. The report contains no secrets.
type Report struct {
	// At is this node's clock at the start.
	At time.Time `json:"at"`
	// Node is the name of this node.
	Node string `json:"node"`
	// Endpoint is the URL that this node's administrator uses.
	Endpoint string `json:"endpoint,omitempty"`
	Nodes    Nodes  `json:"nodes"`
	Etcd     Etcd   `json:"etcd"`
	// Datastore is nil if the data is in etcd.
	Datastore    *Datastore   `json:"datastore,omitempty"`
	APIServers   APIServers   `json:"apiServers"`
	Certificates Certificates `json:"certificates"`
	// KubeVIP has those that serve the control plane.
	KubeVIP []nodeinfo.KubeVIP `json:"kubeVIP,omitempty"`
	// EndpointAddresses says who holds the addresses of the endpoint, and who could.
	EndpointAddresses []survival.Address `json:"endpointAddresses,omitempty"`
	// Renewal is nil if the certificates are not renewed automatically.
	Renewal *Renewal `json:"certificateRenewal,omitempty"`
	// Services are those that run hactl on this node.
	Services Services `json:"services,omitempty"`
	// Snapshots is nil if none are scheduled.
	Snapshots *Snapshots `json:"snapshots,omitempty"`
	// Rollout is nil if all nodes have the configuration of the cluster.
	Rollout  *Rollout `json:"rollout,omitempty"`
	Tokens   Tokens   `json:"bootstrapTokens"`
	Uploaded Uploaded `json:"uploadedCertificates"`
	// Incomplete says that a part is missing because time ran out.
	Incomplete bool `json:"incomplete,omitempty"`

	joins     []faults.Finding // what keeps nodes from joining
	workloads []faults.Finding
	timeout   time.Duration // that of the Task
	// hadKubeVIP says that only its Lease is left, and kubeVIPLate that time has run out.
	hadKubeVIP, kubeVIPLate bool
	// outdatedLists is advice about the etcd hosts that the API servers know.
	outdatedLists []string
}

// Rollout is a change of the cluster's configuration that some nodes still lack.
type Rollout struct {
	// Done of All nodes have it. Remaining are the others.
	Done      int      `json:"done"`
	All       int      `json:"all"`
	Remaining []string `json:"remaining"`
	// Server is the earlier URL of the control plane, which the others may still use, "" if
	// it has not changed.
	Server string `json:"server,omitempty"`
}

// advice says what to do on the other nodes.
func (r *Rollout) advice() string {
	text := fmt.Sprintf("%d of %d nodes have the configuration of the cluster", r.Done, r.All)
	if r.Server != "" {
		text += ", and the others may still use " + r.Server
	}
	return text + "; run hactl node refresh on " + strings.Join(r.Remaining, ", ")
}

// Nodes are the cluster's nodes, control planes first, by name.
type Nodes struct {
	Error string `json:"error,omitempty"`
	// Forbidden says that the API works, but has refused the user.
	Forbidden bool   `json:"forbidden,omitempty"`
	Items     []Node `json:"items"`
}

// Node is one node as the API server knows it.
type Node struct {
	Name string `json:"name"`
	// Roles are the roles in the node's labels; a worker has none.
	Roles []string `json:"roles"`
	Ready bool     `json:"ready"`
	// Reason says why the node is not ready.
	Reason string `json:"reason,omitempty"`
	// NoNetwork says why the node has the condition NetworkUnavailable, "" if it has not.
	NoNetwork string `json:"noNetwork,omitempty"`
	// Version is the kubelet's.
	Version string `json:"version"`
	// Address is the first internal address.
	Address string `json:"address,omitempty"`
	// Cordoned says that the node takes no new pods.
	Cordoned bool `json:"cordoned,omitempty"`
	// Drained says that the cordon is hactl's.
	Drained bool `json:"drained,omitempty"`
	// Suspect says that a run of hactl cluster has failed on the node.
	Suspect bool `json:"suspect,omitempty"`
	// Zone is its label topology.kubernetes.io/zone.
	Zone string `json:"zone,omitempty"`
	// Volumes is the number of volumes that are attached to it.
	Volumes int `json:"volumes,omitempty"`
}

// ControlPlane says whether the node has that role.
func (n Node) ControlPlane() bool { return slices.Contains(n.Roles, "control-plane") }

// Etcd is the etcd cluster.
type Etcd struct {
	Error string `json:"error,omitempty"`
	// Split has the sides if members of several clusters answer. Error is then set, too.
	Split *split.Split `json:"split,omitempty"`
	// External says that etcd does not run on the control planes.
	External bool     `json:"external"`
	Members  []Member `json:"members"`
	// Voters is how many members have a vote, and Answering how many of
	// those answered.
	Voters    int `json:"voters"`
	Answering int `json:"answering"`
	// Quorum is how many voters must agree, Tolerance how many voters may fail
	// in total, and MayFail how many more may surely fail now, whichever they are.
	// MayFail is negative without a quorum.
	Quorum    int `json:"quorum"`
	Tolerance int `json:"tolerance"`
	MayFail   int `json:"mayFail"`
}

// The roles of members.
const (
	Leader   = "leader"
	Follower = "follower"
	Learner  = "learner"
)

// Member is one etcd member. The fields that it reports itself are empty if it does
// not answer.
type Member struct {
	// ID is hexadecimal, as etcdctl shows it.
	ID string `json:"id"`
	// Name is empty until the member has started for the first time.
	Name string `json:"name,omitempty"`
	// Role is "leader", "follower" or "learner". It is empty for a voter that
	// does not answer.
	Role string `json:"role,omitempty"`
	// Address is the host of the first peer URL.
	Address string `json:"address"`
	Version string `json:"version,omitempty"`
	// Lag is how many raft entries the member is behind the leader.
	Lag uint64 `json:"lag"`
	// Size is the size of the database file in bytes, InUse the part in use.
	Size  int64 `json:"sizeBytes"`
	InUse int64 `json:"inUseBytes"`
	// Quota is the size from which on etcd refuses writes; zero if it is unknown.
	Quota int64 `json:"quotaBytes,omitempty"`
	// SyncSeconds is how long the member's disk takes to make a write safe: the 99th
	// percentile since the member started, zero if it is unknown. Device is the disk of this
	// node's member.
	SyncSeconds float64 `json:"fsyncP99Seconds,omitempty"`
	Device      string  `json:"device,omitempty"`
	// Alarms are etcd's alarms: NOSPACE, CORRUPT.
	Alarms []string `json:"alarms,omitempty"`
	// Led says that it follows a leader which has not answered.
	Led bool `json:"led,omitempty"`
	// Peers are the names of the members that answer and to which it is connected; nil if that is not known.
	Peers []string `json:"peers,omitzero"`
	// Error says why the member does not answer.
	Error string `json:"error,omitempty"`
}

// Title returns the name, or the address of a member that has never started.
func (m Member) Title() string { return cmp.Or(m.Name, m.Address) }

// APIServers are the control-plane endpoint and each API server by its own
// address.
type APIServers struct {
	// Error says why not all API servers are known.
	Error string      `json:"error,omitempty"`
	Items []APIServer `json:"items"`
	// EtcdMembers has the names of the members that each server uses, by its name, where that is known.
	EtcdMembers map[string][]string `json:"etcdMembers,omitempty"`
}

// Reach is the result of a query to an API server.
type Reach string

// The results. All but OK need attention.
const (
	OK          Reach = "ok"
	NotReady    Reach = "not ready"   // it answers that it is not ready
	Refused     Reach = "refused"     // nothing listens there
	Timeout     Reach = "timeout"     // no packet comes back
	Closed      Reach = "closed"      // accepted, then closed: a load balancer without backends
	OtherCA     Reach = "other CA"    // the certificate is not of this cluster
	OtherName   Reach = "other name"  // the certificate does not cover the address
	OutOfDate   Reach = "out of date" // the certificate is not valid now
	Unreachable Reach = "unreachable" // no route, no such name, no TLS
)

// APIServer is one URL of an API server.
type APIServer struct {
	// Name is the node's name; "" for the control-plane endpoint.
	Name string `json:"name,omitempty"`
	// URL is "https://10.0.0.11:6443".
	URL   string `json:"url"`
	State Reach  `json:"state"`
	// Version is the tag of its image, "" if it is not known.
	Version string `json:"version,omitempty"`
	// Detail is the error, if there is one.
	Detail string `json:"detail,omitempty"`
	// SkewSeconds is how far the server's clock is ahead of this node's, in
	// whole seconds; nil if it is unknown.
	SkewSeconds *int `json:"clockSkewSeconds,omitempty"`
	// Records has each address of the endpoint's name, if there are several. State is the best of theirs.
	Records []Record `json:"records,omitempty"`
}

// Title returns the name, or "endpoint".
func (s APIServer) Title() string { return cmp.Or(s.Name, "endpoint") }

// Certificates are the certificates of this node in the order of expiry.
type Certificates struct {
	Error string                  `json:"error,omitempty"`
	Items []nodecerts.Certificate `json:"items"`
}

// Tokens are the bootstrap tokens, by ID.
type Tokens struct {
	Error string  `json:"error,omitempty"`
	Items []Token `json:"items"`
}

// Token is a bootstrap token without its secret.
type Token struct {
	ID          string `json:"id"`
	Description string `json:"description,omitempty"`
	// Expires is nil for a token that does not expire.
	Expires *time.Time `json:"expires,omitempty"`
	Usages  []string   `json:"usages"`
}

// Uploaded is Secret kube-system/kubeadm-certs.
type Uploaded struct {
	Error string `json:"error,omitempty"`
	// There says that uploaded certificates exist.
	There bool `json:"there"`
	// Expires is when they are deleted, nil if that is unknown.
	Expires *time.Time `json:"expires,omitempty"`
}
