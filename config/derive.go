package config

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/hactl/hactl/config/release"
)

// Facts are what Resolve needs to know about this machine.
type Facts struct {
	Hostname  string
	Address   netip.Addr // of the interface with the default route
	CRISocket string
	Version   string // the Kubernetes version behind a label
}

// Resolve sets the fields that depend on this machine and are not set. It is a
// pure function of the facts, which a phase gathers.
func (c *Init) Resolve(f Facts) {
	c.Node.resolve(f)
	c.Local.resolve(f)
	if f.Version != "" && c.Cluster.VersionIsLabel() {
		c.Cluster.Version = f.Version
	}
	if !c.Cluster.ControlPlaneEndpoint.IsZero() {
		set(&c.Cluster.ControlPlaneEndpoint.Port, c.Local.Port)
	}
	c.Cluster.defaultKubeProxy(c.Local.Address)
}

// VersionIsLabel reports whether the version is a label, such as "stable-1",
// that must be looked up.
func (c *Cluster) VersionIsLabel() bool {
	return c.Version == "" || labelShape().MatchString(c.Version)
}

// resolve names the node after the machine if it has no name.
func (n *Node) resolve(f Facts) {
	n.Hostname = strings.ToLower(strings.TrimSpace(f.Hostname))
	set(&n.Name, n.Hostname)
	if end := "-" + n.ID; n.ID != "" && !strings.HasSuffix(n.Name, end) {
		n.Name += end
	}
	set(&n.CRISocket, f.CRISocket)
}

// resolve sets the machine's address if the address is not set or unspecified.
func (e *Endpoint) resolve(f Facts) {
	if !e.Address.IsValid() || e.Address.IsUnspecified() {
		e.Address = f.Address
	}
}

// Endpoint returns the address that clients of the cluster use: the control-plane
// endpoint, with the local port if it has none, or the local endpoint.
func (c *Init) Endpoint() HostPort {
	ep := c.Cluster.ControlPlaneEndpoint
	if ep.IsZero() {
		ep.Host = c.Local.Address.String()
	}
	set(&ep.Port, c.Local.Port)
	return ep
}

// ProxyEndpoint returns the address at which kube-proxy finds the API on every node. With
// local balancers, that is the loopback address: on a control plane, its API server listens
// there, on a worker, the balancer at the same port.
func (c *Init) ProxyEndpoint() HostPort {
	if c.Cluster.APIBalancer == LocalBalancer {
		return HostPort{Host: "127.0.0.1", Port: c.Local.Port}
	}
	return c.Endpoint()
}

// FirstServiceAddress returns the address of Service kubernetes.
func (c *Cluster) FirstServiceAddress() netip.Addr { return c.serviceAddress(1) }

// DNSAddress returns the address of Service kube-dns, the tenth of the service
// subnet.
func (c *Cluster) DNSAddress() netip.Addr { return c.serviceAddress(10) }

func (c *Cluster) serviceAddress(n int) netip.Addr {
	if len(c.Networking.ServiceSubnets) == 0 {
		return netip.Addr{}
	}
	a := c.Networking.ServiceSubnets[0].Masked().Addr()
	for range n {
		a = a.Next()
	}
	return a
}

// Join formats prefixes as components expect them: "10.96.0.0/12,fd00::/108".
func Join(prefixes []netip.Prefix) string {
	s := make([]string, len(prefixes))
	for i, p := range prefixes {
		s[i] = p.String()
	}
	return strings.Join(s, ",")
}

// Image returns the image of a component of the Kubernetes repository.
func (c *Cluster) Image(component string) string {
	return c.ImageRepository + "/" + component + ":" + strings.ReplaceAll(c.Version, "+", "_")
}

// PauseImage returns the image of the sandbox container.
func (c *Cluster) PauseImage() string {
	return c.ImageRepository + "/pause:" + release.Nearest(c.Version).Pause
}

// DNSImage returns the image of CoreDNS. In the default repository it has a
// folder of its own.
func (c *Cluster) DNSImage() string {
	repository := cmp.Or(c.DNS.ImageRepository, c.ImageRepository)
	if repository == DefaultImageRepository {
		repository += "/coredns"
	}
	return repository + "/coredns:" + c.DNSTag()
}

// EtcdImage returns the image of the local etcd.
func (c *Cluster) EtcdImage() string {
	l := cmp.Or(c.Etcd.Local, &LocalEtcd{})
	return cmp.Or(l.ImageRepository, c.ImageRepository) + "/etcd:" + c.EtcdTag()
}

// Images returns all images that a control-plane node needs.
func (c *Cluster) Images() []string {
	list := []string{c.Image("kube-apiserver"), c.Image("kube-controller-manager"), c.Image("kube-scheduler")}
	if !c.ProxyDisabled {
		list = append(list, c.Image("kube-proxy"))
	}
	if !c.DNS.Disabled {
		list = append(list, c.DNSImage())
	}
	list = append(list, c.PauseImage())
	if c.Etcd.Local != nil {
		list = append(list, c.EtcdImage())
	}
	return list
}
