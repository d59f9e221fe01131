package spec

import (
	"cmp"
	"slices"
	"time"

	"github.com/hactl/hactl/config"
)

// initTokenTTL is the lifetime of the token that init always creates. No host joins with it.
const initTokenTTL = 10 * time.Minute

// Invitation is what hosts need to join a cluster.
type Invitation struct {
	Endpoint              config.HostPort
	CACertHash            string
	Token, CertificateKey config.Secret
}

// Registration returns how a host registers: the defaults of its role, then its own settings.
func (s *Spec) Registration(h Host) config.Node {
	node, own := s.workers.Node, h.registration
	if h.Role == ControlPlane {
		node = s.controlPlanes.Node
	}
	node.Name = h.Name
	node.CRISocket = cmp.Or(config.SocketURL(own.CRISocket), node.CRISocket)
	node.IgnorePreflight = slices.Concat(node.IgnorePreflight, own.IgnorePreflight)
	if own.Taints != nil {
		node.Taints = own.Taints
	}
	node.Taints = s.withLastingTaints(h, node.Taints)
	node.KubeletArgs = slices.Clone(node.KubeletArgs)
	for _, a := range own.KubeletArgs {
		node.KubeletArgs = append(node.KubeletArgs, config.Arg{Name: a.Name, Value: a.Value})
	}
	// A dual-stack host names both of its addresses itself.
	if _, set := config.LastArg(node.KubeletArgs, "node-ip"); !set && h.Address.IsValid() {
		node.KubeletArgs = append(node.KubeletArgs, config.Arg{Name: "node-ip", Value: h.Address.String()})
	}
	return node
}

// Init returns the configuration with which a host is prepared, or creates the cluster.
func (s *Spec) Init(h Host) *config.Init {
	c := s.controlPlanes
	c.Cluster = s.Cluster
	c.Node = s.Registration(h)
	c.Local = s.APIServer(h)
	c.Tokens = []config.Token{{TTL: initTokenTTL}}
	return &c
}

// Join returns the configuration with which a host joins.
func (s *Spec) Join(h Host, in Invitation) *config.JoinNode {
	c := s.workers
	c.HighAvailability = config.HighAvailability{} // a join reads it from the cluster
	c.Node = s.Registration(h)
	c.Discovery = in.discovery()
	if h.Role == ControlPlane {
		c.ControlPlane = &config.JoinControlPlane{Local: s.APIServer(h), CertificateKey: in.CertificateKey}
		c.PatchesDir = s.controlPlanes.PatchesDir
		c.Timeouts = s.controlPlanes.Timeouts
		c.SkipPhases = nil
	}
	return &c
}

func (in Invitation) discovery() config.Discovery {
	return config.Discovery{Token: &config.TokenDiscovery{
		Token: in.Token, Endpoint: in.Endpoint, CACertHashes: []string{in.CACertHash},
	}}
}
