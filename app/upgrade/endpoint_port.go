package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
)

// apiPort returns the port of this node's API server.
func (x *session) apiPort() uint16 {
	own, _ := config.ParseHostPort(strings.TrimPrefix(x.own, "https://"))
	return own.Port
}

// nextPort returns the port that the load balancers on the control planes must serve before a cluster gets
// an endpoint, or 0 if nothing changes for them.
func nextPort(from *config.Cluster, to config.HostPort) uint16 {
	if from.LoadBalancer == nil || from.ControlPlaneEndpoint.Port == to.Port {
		return 0
	}
	return to.Port
}

// planesBehind returns the control planes that do not have the cluster's configuration yet.
func planesBehind(ctx context.Context, m *app.Machine) (names []string, _ error) {
	servers, err := apiServers(ctx, m)
	if err != nil {
		return nil, err
	}
	behind, err := remaining(ctx, m)
	for _, s := range servers {
		if slices.Contains(behind, s.Name) {
			names = append(names, s.Name)
		}
	}
	return names, err
}

// newPortCheck is the preflight check of a port that clients are about to use on the control planes. It tries
// each of them, because any can get the virtual address.
func newPortCheck(m *app.Machine, endpoint config.HostPort) faults.Check {
	return faults.Check{Name: "ControlPlaneEndpoint", Run: func(ctx context.Context) error {
		servers, err := apiServers(ctx, m)
		errs := []error{err}
		for _, s := range servers {
			address := netip.AddrPortFrom(s.Address.Addr(), endpoint.Port)
			if err := servesEndpoint(ctx, m, address, endpoint.Host); err != nil {
				errs = append(errs, faults.CodePreflight.Fault(fmt.Sprintf("%s does not serve the API at port %d", s.Name, endpoint.Port), err).With(
					faults.Say(fmt.Sprintf("open %d/tcp in its firewall, or choose a port that no pod or Service uses", endpoint.Port)),
					faults.RunOn(s.Name, "see what is wrong there", "hactl status")))
			}
		}
		return errors.Join(errs...)
	}}
}

// servesEndpoint returns an error unless a server with a certificate for the name answers at the address.
func servesEndpoint(ctx context.Context, m *app.Machine, address netip.AddrPort, name string) error {
	check := func(ctx context.Context) (bool, string, error) {
		c, err := apiprobe.Reach(ctx, m.DialTCP, address.String(), name)
		if c != nil {
			err = c.Leaf.VerifyHostname(name)
		}
		if err != nil {
			return false, textfile.Foreign(err.Error()), nil
		}
		return true, "", nil
	}
	return wait.For(ctx, wait.Busy, wait.Condition{What: "an API server answers at " + address.String(), Check: check})
}

// recordPortFirst makes a move of the endpoint store the previous port before the new endpoint. They are in two
// ConfigMaps, and after an interruption between those, nothing else would show that clients still use the port.
func recordPortFirst(list []workflow.Phase[configuring], change *reconfiguration) {
	if change.server == "" || change.from.PreviousPorts == change.to.PreviousPorts {
		return
	}
	for _, p := range list {
		if p.Name == publish.ConfigPhase().Name {
			slices.Reverse(p.Phases)
		}
	}
}
