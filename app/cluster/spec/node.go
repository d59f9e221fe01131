package spec

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
)

// InitTokenTTL is the lifetime of the token that init and a restore always create. No host joins with it.
const InitTokenTTL = 10 * time.Minute

// DiscoveryFile is where a host finds Invitation.Kubeconfig when it joins. It has no secret.
const DiscoveryFile = "/run/hactl-discovery.conf"

// Invitation is what hosts need to join a cluster.
type Invitation struct {
	Endpoint config.HostPort
	// CA is the content of the cluster's ca.crt. CACertHash stands in for it where hactl writes no files.
	CACertHash            string
	CA                    []byte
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
	c.Node = s.newNode(h)
	c.Local = s.APIServer(h)
	c.Tokens = []config.Token{{TTL: InitTokenTTL}}
	return &c
}

// Join returns the configuration with which a host joins.
func (s *Spec) Join(h Host, in Invitation) *config.JoinNode {
	c := s.workers
	c.HighAvailability = config.HighAvailability{} // a join reads it from the cluster
	c.Node = s.newNode(h)
	c.Discovery = in.discovery()
	if h.Role == ControlPlane {
		c.ControlPlane = &config.JoinControlPlane{Local: s.APIServer(h), CertificateKey: in.CertificateKey}
		c.PatchesDir = s.controlPlanes.PatchesDir
		c.Timeouts = s.controlPlanes.Timeouts
		c.SkipPhases = nil
		if s.Snapshots != nil || s.Keeps(KeepSnapshots) { // the file decides, not the other control planes
			c.SkipPhases = []string{autosnapshot.PhaseName}
		}
	}
	return &c
}

// discovery prefers a file, because discovery by token needs anonymous requests, which a cluster may refuse.
func (in Invitation) discovery() config.Discovery {
	if in.CACertHash != "" {
		return config.Discovery{Token: &config.TokenDiscovery{Token: in.Token, Endpoint: in.Endpoint, CACertHashes: []string{in.CACertHash}}}
	}
	return config.Discovery{File: &config.FileDiscovery{Kubeconfig: DiscoveryFile}, TLSBootstrapToken: in.Token}
}

// Kubeconfig returns the content of DiscoveryFile.
func (in Invitation) Kubeconfig() ([]byte, error) {
	cluster := &clientcmdapi.Cluster{Server: "https://" + in.Endpoint.String(), CertificateAuthorityData: in.CA}
	return clientcmd.Write(clientcmdapi.Config{Clusters: map[string]*clientcmdapi.Cluster{"": cluster}})
}

// HasExternalProvider reports whether a host's Node waits for a cloud provider after its join.
func (s *Spec) HasExternalProvider(h Host) bool {
	provider, _ := config.LastArg(s.Registration(h).KubeletArgs, "cloud-provider")
	return provider.Value == "external"
}
