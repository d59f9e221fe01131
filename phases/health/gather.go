package health

import (
	"context"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// Task is the input of Gather.
type Task struct {
	Files host.Files
	// APIs are clients of the API, the preferred one first. The first that
	// answers is used.
	APIs []kube.API
	// Kubeconfig is the path of a file whose server is the control-plane endpoint.
	Kubeconfig string
	// Node is the name of this node.
	Node string
	Now  func() time.Time
	// Timeout is how long Gather may take; zero means DefaultTimeout.
	Timeout time.Duration
	// Dial connects to an etcd cluster and returns a function that disconnects.
	Dial func(context.Context, EtcdAccess) (etcd.Cluster, func() error, error)
	// Ask queries an API server, whose certificate must be signed by the CA; nil
	// means Ask of this package.
	Ask func(ctx context.Context, url string, via netip.Addr, ca []byte) (Answer, error)
	// Resolve returns the addresses of a name; nil means that the endpoint is only asked by its name.
	Resolve func(ctx context.Context, name string) ([]netip.Addr, error)
	// Sync asks the member behind a client URL how long its disk takes to make a write safe;
	// nil means that this is not reported.
	Sync func(ctx context.Context, a EtcdAccess, clientURL string) (time.Duration, error)
	// ParseToken reads a bootstrap token from its Secret.
	ParseToken func(*corev1.Secret) (config.Token, error)
	// Snapshots reads the latest snapshot of the cluster; nil if that is not wanted.
	Snapshots func(context.Context, kube.API) *Snapshots
	// Rollout reads which nodes still have an earlier configuration; nil if that is not wanted.
	Rollout func(context.Context, kube.API) *Rollout
	// Joins returns what keeps nodes from joining; nil if that is not wanted.
	Joins func(context.Context, kube.API) []faults.Finding
	// Workloads returns what keeps pods from working on the nodes; nil if that is not wanted.
	Workloads func(context.Context, kube.API, []Node) []faults.Finding
	// Holders returns who holds the addresses of the endpoint, and who could; nil if that is not wanted.
	Holders func(context.Context, kube.API, []nodeinfo.KubeVIP) []survival.Address
	// Cluster reads the cluster's configuration. It is called if this node's
	// files do not say where etcd is.
	Cluster func(context.Context, kube.API) (*config.Cluster, error)
}

// EtcdAccess is how to reach an etcd cluster.
type EtcdAccess struct {
	// Endpoints are client URLs.
	Endpoints []string
	// CertDir is the certificates directory of the cluster. The certificates of
	// a stacked etcd are in its subdirectory etcd.
	CertDir string
	// External is set if etcd is external, and names its files.
	External *config.ExternalEtcd
	// Elsewhere says that the data is not in etcd, and that only control planes reach it.
	Elsewhere bool
	// Data says whose data of etcd this node has in DataDir, nil if it has none.
	Data    *etcd.Owner
	DataDir string
}

// Gather queries all sources concurrently and returns within the task's timeout.
// It does not return an error: each part of the report has its own.
func Gather(ctx context.Context, t *Task) *Report {
	ctx, cancel := context.WithTimeout(ctx, t.timeouts().Total)
	defer cancel()
	r := &Report{At: t.Now().UTC(), Node: t.Node, timeout: t.Timeout}
	local := t.readNode(ctx)
	r.Endpoint = local.endpoint
	api := start(func() (kube.API, error) { return t.chooseAPI(ctx) })
	pods := start(func() ([]corev1.Pod, error) { return t.pods(ctx, api) })
	var members outage.Etcd
	var group sync.WaitGroup
	group.Go(func() { r.Certificates = t.certificates(ctx, local) })
	group.Go(func() {
		if r.Nodes = t.nodes(ctx, api); t.Workloads != nil && r.Nodes.Error == "" {
			_ = t.ask(ctx, api, func(ctx context.Context, a kube.API) error {
				r.workloads = t.Workloads(ctx, a, r.Nodes.Items)
				return nil
			})
		}
	})
	group.Go(func() { r.Tokens, r.Uploaded = t.secrets(ctx, api) })
	group.Go(func() {
		_ = t.ask(ctx, api, func(ctx context.Context, a kube.API) error { // the nodes show the same error
			if t.Snapshots != nil {
				r.Snapshots = t.Snapshots(ctx, a)
			}
			if t.Rollout != nil {
				r.Rollout = t.Rollout(ctx, a)
			}
			if t.Joins != nil {
				r.joins = t.Joins(ctx, a)
			}
			r.Incomplete = ctx.Err() != nil // these parts have no error of their own
			return nil
		})
	})
	group.Go(func() { t.readKubeVIP(ctx, api, r) })
	group.Go(func() { r.APIServers = t.servers(ctx, local, pods) })
	group.Go(func() {
		if kind, _ := nodefiles.Datastore(ctx, t.Files); kind != "" {
			r.Etcd.Members = []Member{}
			r.Datastore = t.datastore(ctx, kind, local.certDir)
			return
		}
		a := t.access(ctx, local, api, pods)
		if a.Elsewhere {
			r.Etcd.Members, r.Datastore = []Member{}, &Datastore{}
			return
		}
		r.Etcd, members = t.etcd(ctx, a)
	})
	group.Wait()
	listed, _ := pods.wait(ctx) // the API servers show the error
	r.APIServers.addMembers(listed, members)
	r.outdatedLists = outdatedLists(r.Etcd, members, listed)
	r.Incomplete = r.Incomplete || r.kubeVIPLate || r.unanswered()
	return r
}

// future is a value that is being fetched.
type future[T any] struct {
	done  chan struct{}
	value T
	err   error
}

func start[T any](ask func() (T, error)) *future[T] {
	l := &future[T]{done: make(chan struct{})}
	go func() {
		defer close(l.done)
		l.value, l.err = ask()
	}()
	return l
}

// wait returns the value, or ctx's error if that ends first.
func (l *future[T]) wait(ctx context.Context) (T, error) {
	select {
	case <-l.done:
		return l.value, l.err
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}
