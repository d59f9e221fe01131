package lbcheck

import (
	"context"
	"crypto/x509"
	"net/netip"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// PhaseName is what the events about the control-plane endpoint name.
const PhaseName = "control-plane-endpoint"

// Node is a node that becomes a control plane behind the control-plane
// endpoint.
type Node struct {
	Files host.Files
	// Config is complete.
	Config *config.Init
	// Addresses lists those of this machine.
	Addresses func() ([]netip.Prefix, error)
	Dial      apiprobe.Dial
	Resolve   func(ctx context.Context, name string) ([]netip.Addr, error)
	Now       func() time.Time
}

// Preflight finds another cluster behind the endpoint before anything is
// written. It is not a failure that no server answers there yet. See Before.
func (n *Node) Preflight(ctx context.Context, resumed func(context.Context) (bool, error)) error {
	i, balanced := n.inspection(ctx)
	if !balanced {
		return nil
	}
	i.Resolve, i.Virtual = n.Elsewhere, n.Config.Cluster.LoadBalancer != nil
	return Before(ctx, i, resumed)
}

// inspection is of the endpoint. It is false where the endpoint is nothing but
// this node's API server.
func (n *Node) inspection(ctx context.Context) (i Inspection, balanced bool) {
	if n.Config.Cluster.ControlPlaneEndpoint.IsZero() {
		return i, false
	}
	i = Inspection{Address: n.Config.Endpoint(), Dial: n.Dial, Resolve: n.Resolve, Now: n.Now, CAs: n.authorities(ctx)}
	a, err := netip.ParseAddr(i.Address.Host)
	return i, err != nil || !n.serves(a)
}

// authorities are the CAs in the node's files, none if they cannot be read:
// other checks report that.
func (n *Node) authorities(ctx context.Context) []*x509.Certificate {
	data, err := n.Files.ReadFile(ctx, path.Join(n.Config.Cluster.CertificatesDir, "ca.crt"))
	if err != nil {
		return nil
	}
	list, err := certs.ParseCerts(data)
	if err != nil {
		return nil
	}
	return list
}

// serves says whether the endpoint at an address is the API server of this
// node.
func (n *Node) serves(a netip.Addr) bool {
	if n.Config.Endpoint().Port != n.Config.Local.Port {
		return false // a balancer on this node
	}
	have, err := n.Addresses()
	return err == nil && slices.ContainsFunc(have, func(p netip.Prefix) bool { return p.Addr() == a.Unmap() })
}

// Elsewhere finds the addresses of a name except this node's own.
func (n *Node) Elsewhere(ctx context.Context, name string) ([]netip.Addr, error) {
	list, err := n.Resolve(ctx, name)
	return slices.DeleteFunc(list, n.serves), err
}

// Check sees whether the endpoint leads to the cluster, while other work goes
// on. The zero value checks nothing.
type Check struct {
	look  func() *Finding
	now   func() time.Time
	stop  context.CancelFunc
	over  chan struct{}
	found chan *Finding // one, once started
}

// NewCheck returns the check of a run that makes a control plane. The caller
// calls Stop at the end.
func (n *Node) NewCheck(ctx context.Context) Check {
	ctx, stop := context.WithCancel(ctx)
	over := make(chan struct{})
	return Check{now: n.Now, stop: stop, over: over, look: func() *Finding {
		i, balanced := n.inspection(ctx)
		if !balanced {
			return nil
		}
		return After(ctx, i, over)
	}}
}

// Start is called once this node's API server is up.
func (c *Check) Start() {
	if c.look == nil || c.found != nil {
		return
	}
	c.found = make(chan *Finding, 1)
	go func() { c.found <- c.look() }()
}

// Report warns of what the check has found until now. It starts a check that was not started,
// and does not wait until all is well: that a balancer exists and has not seen the new API server
// yet is usual, and joins wait for it.
func (c *Check) Report(notify func(workflow.Event)) {
	c.Start()
	if c.found == nil {
		return
	}
	close(c.over)
	switch f := <-c.found; {
	case f == nil:
	case slices.Contains([]Answer{NothingBehind, NotReady, Timeout}, f.Answer):
		notify(workflow.Event{Phase: PhaseName, Kind: workflow.Progress, At: c.now(), Reason: f.What})
	default:
		notify(workflow.Event{Phase: PhaseName, Kind: workflow.Warning, At: c.now(), Reason: f.String()})
	}
	c.look, c.found = nil, nil
}

// Stop drops a finding that was not reported. It may be called at any time.
func (c *Check) Stop() {
	if c.stop != nil {
		c.stop()
	}
	if c.found != nil {
		<-c.found
		c.found = nil
	}
}
