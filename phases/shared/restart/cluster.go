package restart

import (
	"context"
	"errors"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/quorum"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/etcdservice"
	"github.com/hactl/hactl/phases/shared/membership"
	"github.com/hactl/hactl/phases/shared/roster"
	"github.com/hactl/hactl/phases/shared/staticpods"
)

// cluster is what is known of the API servers.
type cluster struct {
	own kube.API // this node's, nil if it does not answer
	api kube.API // another node's, nil if none is ready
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

// survey finds the API servers that are ready. Busy ones are waited for: one that is taken for dead
// is stopped without a drain, and a cluster that is loses the protection of its guards.
func (r *Restarter) survey(ctx context.Context) *cluster {
	c := &cluster{}
	url := staticpods.ServerURL(ctx, r.Host)
	own := r.API(url)
	var pods []corev1.Pod
	for _, api := range []kube.API{own, r.API("")} {
		limited, cancel := context.WithTimeout(ctx, wait.Busy)
		list, err := roster.Pods(limited, api, roster.APIServer)
		cancel()
		if err == nil {
			if api == own {
				c.own = own
			}
			pods = list
			break
		}
	}
	asking, stop := context.WithCancel(phases.Reporting(ctx, "", func(phases.Event) {}, r.now))
	defer stop()
	ready := make(chan kube.API, len(pods))
	asked := 0
	for i := range pods {
		other := roster.ServerURL(&pods[i])
		if other == "" || other == url || pods[i].Spec.NodeName == r.Name {
			continue
		}
		asked++
		go func() {
			api := r.API(other)
			if kube.Confirm(asking, api).State != kube.Ready {
				api = nil
			}
			ready <- api
		}()
	}
	for ; asked > 0 && c.api == nil; asked-- {
		c.api = <-ready
	}
	return c
}

// mayStop returns a fault if the cluster cannot do without this node's API server
// or, if withEtcd is set, without its member of etcd.
func (r *Restarter) mayStop(ctx context.Context, cl *cluster, withEtcd bool) error {
	if withEtcd {
		if err := r.mayStopEtcd(ctx); err != nil {
			return err
		}
	}
	switch {
	case cl.api != nil:
		return nil
	case cl.own == nil:
		phases.Report(ctx, "the API does not answer, so the components are restarted without regard to other nodes")
		return nil
	}
	return r.outage(ctx, "no other API server is ready, so clients cannot reach the API while this one restarts", nil)
}

// outage returns a fault for a restart that clients would notice, unless the user
// allows it.
func (r *Restarter) outage(ctx context.Context, what string, why error, fixes ...string) error {
	if r.AllowOutage {
		if !slices.Contains(r.warned, what) {
			phases.Warn(ctx, what)
			r.warned = append(r.warned, what)
		}
		return nil
	}
	return phases.CodeUnsafe.Fault(what, why, append(fixes, "to accept an outage of some seconds: "+r.AllowFlag)...)
}

// member connects to etcd and finds this node's member in its report. The error is
// that of the connection, or says that etcd does not list the member.
func (r *Restarter) member(ctx context.Context, f func(etcd.Cluster, etcd.Report, etcd.MemberHealth) error) error {
	return r.memberBy(ctx, etcd.AwaitHealth, f)
}

// memberBy is member with another way to get the report.
func (r *Restarter) memberBy(ctx context.Context, health func(context.Context, etcd.Reporter) (etcd.Report, error), f func(etcd.Cluster, etcd.Report, etcd.MemberHealth) error) error {
	flags, err := membership.ReadFlags(ctx, r.Host, config.ManifestsDir)
	if err != nil {
		return err
	}
	if service := etcdservice.Find(ctx, r.Host); flags == nil && service != nil {
		flags = service.Flag
	}
	if flags == nil {
		return errors.New("this node has no member of etcd")
	}
	c, hangUp, err := r.Etcd(ctx, []string{flags("advertise-client-urls")})
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	report, err := health(ctx, c)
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

// mayStopEtcd returns a fault if etcd would lose its quorum without this node's member, or may.
func (r *Restarter) mayStopEtcd(ctx context.Context) error {
	health := etcd.ConfirmHealth
	if r.AllowOutage { // then only a warning depends on it
		health = etcd.AwaitHealth
	}
	var report etcd.Report
	var own uint64
	silent := r.memberBy(ctx, health, func(_ etcd.Cluster, found etcd.Report, m etcd.MemberHealth) error {
		report, own = found, m.ID
		return nil
	})
	switch quorum.Judge(report, silent, quorum.WithID(own), func() bool { return r.servesEtcd(ctx) }) {
	case quorum.Needed:
		what, fixes := membership.Pause(report, "restarts")
		return r.outage(ctx, what, nil, fixes...)
	case quorum.Unknown:
		return r.outage(ctx, "cannot tell whether etcd needs this node's member", silent, "see why: hactl etcd status")
	}
	if silent != nil {
		phases.Report(ctx, "etcd does not answer, so its member is restarted without regard to the others: "+silent.Error())
	}
	return nil
}

// servesEtcd reports whether this node's member is healthy, and its API server shows that it has clients.
func (r *Restarter) servesEtcd(ctx context.Context) bool {
	return r.works(ctx, etcdPod) && r.ready(ctx)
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
