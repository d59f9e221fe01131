package status

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/health"
)

// hostLoss is what status needs to say what the loss of a host costs. What cannot be read in time is left out.
type hostLoss struct {
	cluster *config.Cluster
	dns     *nodeinfo.NodeDNS
	// dnsLate says that time ran out before those two were read.
	dnsLate bool
	// pods has no map of exposures if the pods are not known.
	pods drain.Census
	// podsErr is why they are not known, unless time ran out.
	podsErr error
	// silent are the nodes that are not ready, and from which no packet comes back.
	silent []string
}

func (x *session) lossCheck() check {
	loss := &hostLoss{}
	return check{
		readNodes: func(ctx context.Context, api kube.API, nodes []health.Node) []faults.Finding {
			var reading sync.WaitGroup
			reading.Go(func() { loss.readDNS(ctx, api, x.limit) })
			if x.in.Diagnose { // a run asks again and again while it waits, and the list of pods is long
				reading.Go(func() { loss.pods, loss.podsErr = x.takeCensus(ctx, api) })
				reading.Go(func() { loss.findSilent(ctx, x.m.DialTCP, nodes, x.limit) })
			}
			reading.Wait()
			return nil
		},
		report: loss.report,
	}
}

// readDNS reads the cluster's configuration, and the DNS pods that it asks for.
func (l *hostLoss) readDNS(ctx context.Context, api kube.API, limit time.Duration) {
	began := time.Now()
	defer func() { l.dnsLate = ctx.Err() != nil || time.Since(began) >= limit }()
	cluster, err := publish.FetchCluster(ctx, api)
	if err != nil || publish.FetchOwn(ctx, api, limit, cluster) != nil {
		return
	}
	l.cluster = cluster
	if adopted, err := drift.ReadObjects(ctx, api, limit); err == nil {
		l.dns, _ = addons.NodeDNSState(ctx, &addons.Task{API: kube.Except{API: api, Leave: adopted.Leave}, Cluster: cluster, Limit: limit})
	}
}

// takeCensus returns nothing unless it has read all pods. A large cluster may need more time for that, which is no error.
func (x *session) takeCensus(ctx context.Context, api kube.API) (drain.Census, error) {
	census, err := drain.TakeCensus(ctx, api, x.m.Now())
	if err != nil && ctx.Err() != nil {
		x.late.Store(true)
		return drain.Census{}, nil
	}
	return census, err
}

// findSilent connects to the kubelets' port. A machine that runs answers, if only with a refusal.
func (l *hostLoss) findSilent(ctx context.Context, dial apiprobe.Dial, nodes []health.Node, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit/2)
	defer cancel()
	unready := slices.DeleteFunc(slices.Clone(nodes), func(n health.Node) bool { return n.Ready || n.Address == "" })
	unready = unready[:min(len(unready), mostMeasured)]
	errs := make([]error, len(unready))
	var dialing sync.WaitGroup
	for i, n := range unready {
		dialing.Go(func() {
			var conn net.Conn
			if conn, errs[i] = dial(ctx, "tcp", net.JoinHostPort(n.Address, "10250")); errs[i] == nil {
				_ = conn.Close()
			}
		})
	}
	dialing.Wait()
	for i, err := range errs {
		timeout, _ := errors.AsType[net.Error](err)
		if timeout != nil && timeout.Timeout() || errors.Is(err, syscall.EHOSTUNREACH) {
			l.silent = append(l.silent, unready[i].Name)
		}
	}
}

func (l *hostLoss) report(_ context.Context, s *health.Status) {
	addNodeDNS(s, l.dns)
	if l.dnsLate && !s.Incomplete {
		s.Incomplete = true
		s.Advice = s.Advice.And("the check of DNS has not ended in time; give it more: --timeout 15s")
	}
	if l.podsErr != nil {
		s.Advice = s.Advice.And("what the loss of a host costs is unknown, because the pods cannot be listed: " +
			textfile.Foreign(l.podsErr.Error()))
	}
	if c := cmp.Or(l.cluster, &config.Cluster{}); failover.LevelOf(c) == failover.Kubelets {
		s.Advice = s.Advice.And("a change of failover is only half done; to finish it, apply the configuration again")
	}
	for _, host := range slices.Concat(s.SilentPlanes(), l.silent) {
		s.MarkDown(host, l.pods.Exposures[host])
	}
	s.AddUnready(l.pods.Unready)
	s.Weigh(s.Picture())
	if l.pods.Exposures != nil {
		s.Predict(l.pods.Exposures)
	}
}
