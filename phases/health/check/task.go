package check

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/network"
	"github.com/hactl/hactl/internal/workflow"
)

// Network is a network namespace; see network.Namespace.
type Network interface {
	Dial(ctx context.Context, network, address string) (net.Conn, error)
	Ping(ctx context.Context, to netip.Addr, size int) error
	Knock(ctx context.Context, to netip.Addr) error
	KnockAt(ctx context.Context, to netip.AddrPort) error
	Route(to netip.Addr) (network.Route, error)
}

// processFinder is a runtime that names the main process of a container, as cri.Client does.
type processFinder interface {
	PID(ctx context.Context, container string) (int, error)
}

// executor is an API that can open the stream of kubectl exec, as kube.Client can.
type executor interface {
	OpenExec(ctx context.Context, pod *corev1.Pod, container string) error
}

// Task is what the phases work from.
type Task struct {
	// API has an administrator's rights, or for StaticPodPhase those of this node's kubelet.
	API kube.API
	// DialServer returns API by way of one API server.
	DialServer func(url string) kube.API

	// Node is the name of this machine's node, "" if it is not one. Only a node needs Runtime,
	// Network and Enter.
	Node    string
	Host    host.Host
	Runtime cri.Runtime
	Network Network
	// Enter returns the network of a process.
	Enter func(pid int) Network

	// Only names the nodes to check; none means all.
	Only []string
	// Probed names the nodes on which ProbePhase will run. On the others, the kubelet tries what it can.
	Probed []string
	// SkipKubelets leaves out the paths from the API servers to the kubelets.
	SkipKubelets bool
	// RestartProxy lets ProbePhase restart this node's kube-proxy if that is late, as it is after an outage of the API.
	RestartProxy bool
	// OwnNode says that the check is about this node alone, so it leaves out what only the rest of
	// the cluster can provide.
	OwnNode bool
	// DNSDisabled says that the cluster's configuration has dns.disabled: its name server, if it has
	// one, comes from another installer.
	DNSDisabled bool
	// Namespace is that of all test objects. By default, they are in kube-system, and the ordinary
	// pod is in default.
	Namespace string
	// Image is a pause image that overrides those of the nodes. ClusterImage is the one that the
	// cluster's configuration names.
	Image, ClusterImage string
	// Limit is how long a pod may take to start, and then a path to work.
	Limit time.Duration
	// PID is the process that will run FinishPhase, zero if that is not known.
	PID int

	// Setup is the result of StartPhase, and Seen that of ProbePhase.
	Setup Setup
	Seen  Observation
}

// longestPatience limits the wait for a path where pods get longer, as after a join: they may have
// to wait for images, but routes and rules follow within seconds.
const longestPatience = time.Minute

func (t *Task) patience() time.Duration { return min(t.Limit, longestPatience) }

// lifetime is when the objects of a killed check go away.
func (t *Task) lifetime(nodes int) time.Duration {
	return t.Limit + 2*t.catchUp() + t.patience() + time.Minute + time.Duration(nodes)*time.Second
}

func newID() string { return namePrefix + strings.ToLower(rand.Text()[:6]) }

// StartPhase creates the test objects, and tries the paths that the API servers and the kubelets
// can try. If a later phase fails, it removes them.
func StartPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "start", Title: "start test pods, and reach them through the API",
		Apply: start, Undo: finish,
	}
}

// ProbePhase tries the paths that begin on this node, and looks for what could break them.
func ProbePhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "probe", Title: "send traffic from this node's test pod",
		Skip: func(t *Task) string {
			if t.Node == "" {
				return "this machine is not a node, or the user is not root"
			}
			return ""
		},
		Apply: probe,
	}
}

// FinishPhase removes the test objects.
func FinishPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{Name: "finish", Title: "remove the test pods", Apply: finish}
}
