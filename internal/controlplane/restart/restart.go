// Package restart restarts and replaces the static pods of this node so that the
// clients of the cluster do not notice: one node at a time, with leaderships
// handed over first, and with the earlier manifest back if a new one fails.
package restart

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// Restarter restarts static pods of this node. All fields but Now, Metrics and Endpoint are required.
type Restarter struct {
	staticpods.Node
	// Hostname is the machine's, which controller-manager and scheduler put into
	// their Leases.
	Hostname string
	// Metrics returns those of the component that listens at an address of this machine. If it is
	// nil, no other control plane may have this Hostname.
	Metrics func(ctx context.Context, address string) ([]byte, error)
	// API returns the API as an administrator sees it through an API server; the
	// URL "" is the control-plane endpoint.
	API func(url string) kube.API
	// Etcd connects to the etcd of the cluster.
	Etcd membership.Dial
	// Endpoint returns who holds the addresses of the endpoint, and who could.
	Endpoint func(context.Context, kube.API, []nodeinfo.KubeVIP) []survival.Address
	// Healthy gets a health URL without verifying the server's certificate. It
	// returns nil for status 200.
	Healthy func(ctx context.Context, url string) error
	// Timeouts.ControlPlane is how long a component may take to start.
	Timeouts config.Timeouts
	// AllowOutage restarts etcd and the API server even if the cluster cannot do
	// without this node's. AllowFlag is the flag that sets it, for errors.
	AllowOutage bool
	AllowFlag   string
	Now         func() time.Time // nil means time.Now

	linksWatched bool

	warned []string // the outages that were reported
	worked string   // the container of the API server that has worked last
}

const (
	etcdPod    = etcdmember.PodName
	apiServer  = "kube-apiserver"
	controller = "kube-controller-manager"
	scheduler  = "kube-scheduler"
)

// The components that clients use, and those that work on one node at a time.
var (
	serving = []string{etcdPod, apiServer}
	leading = []string{scheduler, controller}
)

// Restart restarts these components of this node, named as in
// staticpods.Components, and returns when they work again. To restart etcd also
// restarts the API server, which cannot work without it. If the cluster cannot do
// without this node, the error is a *faults.Fault with faults.CodeUnsafe, and
// nothing was restarted.
//
// Where neither the API nor etcd answers, it only restarts, and says so. A component
// that refuses the kubelet's probes afterwards gets a warning.
func (r *Restarter) Restart(ctx context.Context, components ...string) error {
	return r.RestartProving(ctx, components, nil)
}

// RestartUnnoticed restarts the API server only if another one takes over. Otherwise the error is a *faults.Fault with
// faults.CodeUnsafe.
func (r *Restarter) RestartUnnoticed(ctx context.Context) error {
	cl := r.survey(ctx)
	verdict := r.Dependencies(ctx).Judge(ctx, cl.servers, survival.Loss{Host: r.Name, Parts: survival.APIServer})
	if verdict.Answer == survival.No || verdict.Refuses() {
		what, _ := outage.Describe(verdict, "restarts")
		return faults.CodeUnsafe.Fault(what, nil)
	}
	if cl.api == nil {
		return faults.CodeUnsafe.Fault("no other API server is ready", nil)
	}
	return r.Restart(ctx, apiServer)
}

// Check returns the error that Restart would refuse these components with, and changes
// nothing.
func (r *Restarter) Check(ctx context.Context, components ...string) error {
	_, err := r.prepare(ctx, components)
	return err
}

// serves reports whether clients notice when the components are down.
func serves(components []string) bool {
	return slices.Contains(components, etcdPod) || slices.Contains(components, apiServer)
}

// prepare finds the API servers, and refuses a restart that the kubelet would not
// complete or that clients would notice.
func (r *Restarter) prepare(ctx context.Context, components []string) (*cluster, error) {
	for _, c := range components {
		if !slices.Contains(staticpods.Components(), c) {
			return nil, fmt.Errorf("%q is not a component of a control plane", c)
		}
	}
	if err := r.kubeletRuns(ctx); err != nil {
		return nil, err
	}
	cl := r.survey(ctx)
	if !serves(components) {
		return cl, nil
	}
	return cl, r.mayStop(ctx, cl, slices.Contains(components, etcdPod))
}

// kubeletRuns returns a fault unless the kubelet runs, because nothing else starts a
// component again.
func (r *Restarter) kubeletRuns(ctx context.Context) error {
	s, err := r.Host.Services().Status(ctx, config.KubeletUnit)
	if err != nil || s.Active {
		return err
	}
	return faults.CodeFailed.Fault("the kubelet does not run, so it would not start a component again", errors.New(config.KubeletUnit+" is "+s.Detail),
		"find out why: journalctl -xeu kubelet", "start it, and run the same command again: systemctl start kubelet")
}

// takeTurn waits until no other node changes its part of the control plane, and checks
// again that this one may stop. It then moves kube-vip's address away. Held ends if the turn is lost.
func (r *Restarter) takeTurn(ctx context.Context, cl *cluster, withEtcd bool) (held context.Context, end func(), err error) {
	if cl.api == nil {
		return ctx, func() {}, nil
	}
	held, end, err = r.turn(cl).Hold(ctx)
	if err != nil {
		return held, end, err
	}
	// Others may have failed or begun while this node waited.
	if err = r.mayStop(ctx, r.survey(ctx), withEtcd); err == nil {
		err = r.MoveAddress(held)
	}
	if err != nil {
		end()
		return held, end, err
	}
	endTurn := end
	stopHeartbeats := r.sendHeartbeats(held, cl.api)
	return held, func() {
		stopHeartbeats()
		endTurn()
	}, nil
}

func (r *Restarter) turn(cl *cluster) membership.Turn {
	return membership.Turn{
		API: &others{cl.api, r}, Name: r.Name, Now: r.Now, What: "this node may restart its part of the control plane",
		Limit: 2*r.Timeouts.ControlPlane + 2*r.Timeouts.Etcd, Again: "then run the same command again",
	}
}

func (r *Restarter) now() time.Time {
	if r.Now == nil {
		return time.Now()
	}
	return r.Now()
}
