package certs

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/templates/staticpod"
)

// Node says which cluster and which node a set of certificates is judged
// for.
type Node struct {
	// Config has no defaults set yet. Nil means what is found on this machine.
	Config *config.Init
	// CertDir is the certificates directory; "" means that of the
	// configuration, or else of this node's control plane.
	CertDir string
	// Name and Address are the node's; without them, this machine's count.
	Name    string
	Address netip.Addr
	// Pins are hashes of which the cluster's CA must have one; none means
	// any.
	Pins []string
	// ExternalCA says that CAs may come without their keys.
	ExternalCA bool
}

// knownNode is a Node as far as it can be known.
type knownNode struct {
	cluster *config.Cluster // nil where only the files are known
	dir     string
	name    string
	addr    netip.Addr
	leaves  []keypair.Leaf
}

// completeNode completes in from this machine.
func completeNode(ctx context.Context, m *app.Machine, in Node) (knownNode, error) {
	n := knownNode{dir: in.CertDir, name: in.Name, addr: in.Address}
	if in.Config != nil {
		return configuredNode(ctx, m, in)
	}
	c, err := nodefiles.Cluster(ctx, m.Host, in.CertDir)
	if err != nil {
		return n, err
	}
	if c != nil {
		n.cluster, n.dir = c, c.CertificatesDir
	}
	n.dir = cmp.Or(n.dir, config.DefaultCertsDir)
	if n.name == "" {
		names, err := m.Names(ctx)
		if err != nil {
			return n, fmt.Errorf("ask for the host name: %w", err)
		}
		if len(names) > 0 {
			n.name = names[0]
		}
	}
	if c != nil && !n.addr.IsValid() {
		text, _ := staticpod.Extra(c.APIServer.ExtraArgs, "advertise-address")
		n.addr, _ = netip.ParseAddr(text)
	}
	if !n.addr.IsValid() {
		n.addr, _ = m.Address() // invalid where it is not known
	}
	n.leaves = pki.Leaves(&pki.Task{NodeName: n.name, AdvertiseAddress: n.addr})
	return n, nil
}

// configuredNode is completeNode where a configuration is given.
func configuredNode(ctx context.Context, m *app.Machine, in Node) (knownNode, error) {
	c := in.Config
	if in.Name != "" {
		c.Node.Name = in.Name
	}
	if in.Address.IsValid() {
		c.Local.Address = in.Address
	}
	if in.CertDir != "" {
		c.Cluster.CertificatesDir = in.CertDir
	}
	if err := m.CompleteOffline(ctx, c); err != nil {
		return knownNode{}, err
	}
	signs, _ := m.CertificateTasks(ctx, c, pki.KeyFiles, kubeconfig.Files)
	signs.Keys.Close()
	return knownNode{cluster: &c.Cluster, dir: c.Cluster.CertificatesDir, name: c.Node.Name, addr: c.Local.Address, leaves: pki.Leaves(&signs)}, nil
}

// layout is nil where only the files are known.
func (n knownNode) layout() *certarchive.Layout {
	if n.cluster == nil {
		return nil
	}
	l := certarchive.NewLayout(n.cluster)
	return &l
}
