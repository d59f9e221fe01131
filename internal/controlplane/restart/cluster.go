package restart

import (
	"context"
	"errors"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// cluster is what is known of the API servers.
type cluster struct {
	own kube.API // this node's, nil if it does not answer
	api kube.API // another node's, nil if none is ready

	servers *outage.Servers
	// clientsWait says that mayStop has found the API down without this node.
	clientsWait bool
}

// any returns an API server that answers, nil if there is none.
func (c *cluster) any() kube.API {
	if c.api != nil {
		return c.api
	}
	return c.own
}

// others is the API through another node's server. When that fails, the next call goes
// through one that is ready.
type others struct {
	kube.API
	r *Restarter
}

func (o *others) Get(ctx context.Context, obj kube.Object) error {
	err := o.API.Get(ctx, obj)
	if kube.Unreachable(err) {
		if api := o.r.survey(ctx).api; api != nil {
			o.API = api
		}
	}
	return err
}

// Dependencies returns this node as the source of what the API depends on.
func (r *Restarter) Dependencies(ctx context.Context) *outage.Node {
	n := &outage.Node{Name: r.Name, Server: staticpods.ServerURL(ctx, r.Host), API: r.API, Etcd: r.Etcd, Endpoint: r.Endpoint}
	flags, err := r.memberFlags(ctx)
	if n.Member = flags; err != nil && r.hasMember(ctx) {
		n.Member = func(string) string { return "" }
		n.Etcd = func(context.Context, []string) (etcd.Cluster, func() error, error) { return nil, nil, err }
	}
	n.MemberMayWork = r.ready
	n.LinksWatched = &r.linksWatched
	return n
}

// survey finds the API servers that are ready.
func (r *Restarter) survey(ctx context.Context) *cluster {
	servers := r.Dependencies(ctx).FindServers(ctx)
	return &cluster{own: servers.Own, api: servers.Other, servers: servers}
}

// mayStop returns a fault if the API cannot do without this node's API server
// or, if withEtcd is set, without its member of etcd.
func (r *Restarter) mayStop(ctx context.Context, cl *cluster, withEtcd bool) error {
	loss := survival.Loss{Host: r.Name, Parts: survival.APIServer}
	if withEtcd {
		loss.Parts |= survival.EtcdMember
	}
	verdict := r.Dependencies(ctx).Judge(ctx, cl.servers, loss)
	cl.clientsWait = verdict.Answer == survival.No
	what, fixes := outage.Describe(verdict, "restarts")
	switch {
	case verdict.RefusesRestart():
		return r.outage(ctx, what, nil, fixes...)
	case verdict.Answer != survival.Yes:
		r.warnOnce(ctx, what)
	case cl.any() == nil:
		workflow.Report(ctx, "the API does not answer, so the components are restarted without regard to other nodes")
	}
	return nil
}

func (r *Restarter) warnOnce(ctx context.Context, what string) {
	if !slices.Contains(r.warned, what) {
		workflow.Warn(ctx, what)
		r.warned = append(r.warned, what)
	}
}

// outage returns a fault for a restart that clients would notice, unless the user
// allows it.
func (r *Restarter) outage(ctx context.Context, what string, why error, fixes ...string) error {
	if r.AllowOutage {
		r.warnOnce(ctx, what)
		return nil
	}
	return faults.CodeUnsafe.Fault(what, why, append(fixes, "to accept an outage of some seconds: "+r.AllowFlag)...)
}

// member connects to etcd and finds this node's member in its report. The error is
// that of the connection, or says that etcd does not list the member.
func (r *Restarter) member(ctx context.Context, f func(etcd.Cluster, etcd.Report, etcd.MemberHealth) error) error {
	flags, err := r.memberFlags(ctx)
	if err != nil {
		return err
	}
	c, hangUp, err := r.Etcd(ctx, []string{flags("advertise-client-urls")})
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	report, err := etcd.AwaitHealth(ctx, c)
	if err != nil {
		return err
	}
	for _, m := range report.Members {
		if m.HasPeer(flags("initial-advertise-peer-urls")) {
			return f(c, report, m)
		}
	}
	return errors.New("etcd does not list this node's member")
}

func (r *Restarter) memberFlags(ctx context.Context) (membership.Flags, error) {
	flags, err := membership.ReadFlags(ctx, r.Host, config.ManifestsDir)
	if err != nil || flags != nil {
		return flags, err
	}
	if service := etcdservice.Find(ctx, r.Host); service != nil {
		return service.Flag, nil
	}
	return nil, errors.New("this node has no member of etcd")
}

// moveLeader makes another member the leader of etcd, if this node's leads.
func (r *Restarter) moveLeader(ctx context.Context) error {
	return r.member(ctx, func(c etcd.Cluster, _ etcd.Report, own etcd.MemberHealth) error {
		if !own.Leader {
			return nil
		}
		if err := c.MoveLeader(ctx, own.ID, 0); !errors.Is(err, etcd.ErrLastVoter) {
			return err
		}
		return nil
	})
}

// leaseOf returns the Lease of a component, nil if it cannot be read.
func leaseOf(ctx context.Context, api kube.API, component string) *coordinationv1.Lease {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: component}}
	if api.Get(ctx, l) != nil {
		return nil
	}
	return l
}

func holderOf(l *coordinationv1.Lease) string {
	if l.Spec.HolderIdentity == nil {
		return ""
	}
	return *l.Spec.HolderIdentity
}

// release empties the Lease; another process may take it at once.
func release(l *coordinationv1.Lease, at time.Time) {
	now, none, second := metav1.NewMicroTime(at), "", int32(1)
	l.Spec.HolderIdentity, l.Spec.LeaseDurationSeconds, l.Spec.RenewTime, l.Spec.AcquireTime = &none, &second, &now, &now
}
