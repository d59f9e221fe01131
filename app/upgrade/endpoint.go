package upgrade

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/external"
	"github.com/hactl/hactl/phases/lb/lbcheck"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/upgrade/rollout"
	"github.com/hactl/hactl/templates/lbfiles"
)

// EndpointInput is what SetEndpoint needs from its caller.
type EndpointInput struct {
	ReconfigureInput
	// Endpoint is the new control-plane endpoint.
	Endpoint config.HostPort
	// LoadBalancer lets the control planes run load balancers with a virtual address; nil
	// leaves that as it is.
	LoadBalancer *config.LoadBalancer
	// ForgetOld drops the name of the earlier endpoint from the certificates, and its port from the load balancers.
	ForgetOld bool
}

// SetEndpoint gives a running cluster another control-plane endpoint. Clients can use both at
// all times: first, the certificates of all control planes get the new name, and their load
// balancers the new port, which takes a Refresh on each; then the same call makes clients use it.
// Title gets the title of a run, notify its events.
func SetEndpoint(ctx context.Context, a *app.App, in EndpointInput, title func(string), notify func(workflow.Event)) (*ReconfigureResult, error) {
	x, err := begin(ctx, a, "hactl endpoint set", in.ReconfigureInput, output{title, notify})
	if err != nil {
		return nil, err
	}
	defer x.close()
	from, err := x.recorded(ctx)
	if err != nil {
		return nil, err
	}
	if in.ForgetOld {
		return x.forgetEndpoint(ctx, in, from)
	}
	named := withNames(from, in.Endpoint.Host, from.ControlPlaneEndpoint.Host)
	named.NextPort = nextPort(from, in.Endpoint)
	to := *named
	to.ControlPlaneEndpoint = in.Endpoint
	if in.LoadBalancer != nil {
		to.LoadBalancer = vrrp.Complete(in.LoadBalancer, from.LoadBalancer)
	}
	to.PreviousPorts = to.PortsKeptFrom(from, x.apiPort())
	to.NextPort = 0
	if named.NextPort != 0 { // no load balancer gets a port that the endpoint cannot have
		if _, err := x.nodeConfig(ctx, &to, "", in.options()); err != nil {
			return nil, err
		}
	}
	unready, err := x.unready(ctx, in.Endpoint.Host, named.NextPort)
	if err != nil {
		return nil, err
	}
	if len(unready) > 0 || named.NextPort != 0 && named.NextPort != from.NextPort {
		r, err := x.reconfigure(ctx, in.ReconfigureInput, &reconfiguration{from: from, to: named})
		if err != nil || in.DryRun {
			return r, err
		}
		if r.Unnamed, err = x.unready(ctx, in.Endpoint.Host, named.NextPort); err != nil || len(r.Unnamed) > 0 {
			return r, err
		}
		if from, err = x.recorded(ctx); err != nil {
			return nil, err
		}
	}
	change := &reconfiguration{from: from, to: &to}
	if from.ControlPlaneEndpoint != in.Endpoint {
		change.server = earlierServer(ctx, x.m, from.ControlPlaneEndpoint, x.own)
	}
	return x.reconfigure(ctx, in.ReconfigureInput, change)
}

// unready returns the control planes that lack the name of a new endpoint, or may lack its port, if that is not 0.
func (x *session) unready(ctx context.Context, name string, port uint16) ([]string, error) {
	unnamed, err := serversWithout(ctx, x.m, name)
	if err != nil || port == 0 {
		return unnamed, err
	}
	behind, err := planesBehind(ctx, x.m)
	return slices.Compact(slices.Sorted(slices.Values(append(unnamed, behind...)))), err
}

// earlierServer returns the URL of an endpoint that is about to change. Only a cluster without an
// endpoint has it in admin.conf alone: after an interrupted change, that file can still have the one
// before, while other nodes already use the one in the configuration.
func earlierServer(ctx context.Context, m *app.Machine, endpoint config.HostPort, own string) string {
	if endpoint.IsZero() {
		admin, err := nodefiles.ReadKubeconfig(ctx, m.Host, nodefiles.Conf("admin.conf"))
		if err != nil || admin.Cluster == nil {
			return ""
		}
		return admin.Cluster.Server
	}
	if endpoint.Port == 0 {
		at, _ := config.ParseHostPort(strings.TrimPrefix(own, "https://"))
		endpoint.Port = at.Port
	}
	return "https://" + endpoint.String()
}

// withNames returns the configuration with further names for the API servers' certificates.
func withNames(c *config.Cluster, names ...string) *config.Cluster {
	to := *c
	to.APIServerSANs = slices.Clone(c.APIServerSANs)
	for _, n := range names {
		if n != "" && !slices.Contains(to.APIServerSANs, n) {
			to.APIServerSANs = append(to.APIServerSANs, n)
		}
	}
	return &to
}

// apiServers returns the API servers of all control planes.
func apiServers(ctx context.Context, m *app.Machine) ([]lbfiles.Server, error) {
	known := loadbalancer.Names(ctx, m.API)
	servers, err := loadbalancer.Servers(ctx, m.API, known)
	if err != nil {
		return nil, err
	}
	for _, k := range known { // the cluster's endpoints lack a server that is down
		if !slices.ContainsFunc(servers, func(s lbfiles.Server) bool { return s.Address == k.Address }) {
			servers = append(servers, k)
		}
	}
	return servers, nil
}

// serversWithout returns the API servers whose certificates are not valid for a name. One that does
// not answer is a fault: it would come back without the name.
func serversWithout(ctx context.Context, m *app.Machine, name string) ([]string, error) {
	servers, err := apiServers(ctx, m)
	if err != nil {
		return nil, err
	}
	var list []string
	for _, s := range servers {
		c, err := apiprobe.Reach(ctx, m.DialTCP, s.Address.String(), s.Address.Addr().String())
		if c == nil {
			return nil, faults.CodePreflight.Fault("the API server of "+s.Name+" does not answer at "+s.Address.String(), err).With(
				faults.RunOn(s.Name, "see what is wrong there", "hactl status"),
				faults.RemoveLost("if that node is gone for good", s.Name))
		}
		if c.Leaf.VerifyHostname(name) != nil {
			list = append(list, s.Name)
		}
	}
	return list, nil
}

// forgetEndpoint drops the name and the port of the earlier endpoint, if nobody uses it any more.
func (x *session) forgetEndpoint(ctx context.Context, in EndpointInput, from *config.Cluster) (*ReconfigureResult, error) {
	latest, err := rollout.Read(ctx, x.m.API, apiLimit())
	if err != nil {
		return nil, err
	}
	var old []string
	for _, server := range latest.Servers() {
		old = append(old, rollout.Host(server))
	}
	remaining, err := remaining(ctx, x.m)
	switch {
	case err != nil:
		return nil, err
	case len(old) == 0 && from.PreviousPorts == "" || from.ControlPlaneEndpoint != in.Endpoint:
		return nil, faults.CodeUsage.Fault("no earlier endpoint than "+in.Endpoint.String()+" is recorded", nil,
			"set the endpoint first: hactl endpoint set HOST:PORT")
	case len(remaining) > 0:
		return nil, faults.CodeUnsafe.Fault("these nodes may still use "+strings.Join(latest.Servers(), " or ")+": "+strings.Join(remaining, ", "), nil,
			"run on each of them: hactl node refresh")
	}
	to := *from
	to.PreviousPorts = ""
	to.APIServerSANs = slices.DeleteFunc(slices.Clone(from.APIServerSANs), func(n string) bool { return slices.Contains(old, n) && n != in.Endpoint.Host })
	return x.reconfigure(ctx, in.ReconfigureInput, &reconfiguration{from: from, to: &to, forget: true})
}

// changeChecks are the preflight checks of a change of the configuration.
func changeChecks(m *app.Machine, c *config.Init, change *reconfiguration) []faults.Check {
	var list []faults.Check
	if c.Cluster.LoadBalancer == nil && change.from.ControlPlaneEndpoint != c.Cluster.ControlPlaneEndpoint {
		list = append(list, newEndpointCheck(m, c))
	}
	if c.Cluster.LoadBalancer != nil && nextPort(change.from, c.Cluster.ControlPlaneEndpoint) != 0 {
		list = append(list, newPortCheck(m, c.Cluster.ControlPlaneEndpoint))
	}
	if !reflect.DeepEqual(change.from.Etcd.External, change.to.Etcd.External) {
		here := func(context.Context) (host.Files, error) { return m.Host, nil }
		list = append(list, m.ExternalChecks(&c.Cluster, &external.Task{Joining: true}, here)...)
	}
	return list
}

// newEndpointCheck is the preflight check of an endpoint that clients are about to use.
func newEndpointCheck(m *app.Machine, c *config.Init) faults.Check {
	return faults.Check{Name: "ControlPlaneEndpoint", Run: func(ctx context.Context) error {
		i, err := lb.Inspection(ctx, m, lb.CheckInput{Address: c.Endpoint().String()}, func(workflow.Kind, string) {})
		if err != nil {
			return err
		}
		i.Servers = nil // whether it reaches all of them is for lb check
		r, err := lbcheck.Inspect(ctx, *i)
		if err != nil {
			return err
		}
		var errs []error
		for _, f := range r.Problems {
			errs = append(errs, faults.CodePreflight.Fault(f.What, errors.New(f.Why), f.Fix.Texts()...))
		}
		return errors.Join(errs...)
	}}
}
