package bootstrap

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
)

const nodeIPFlag = "node-ip"

// addressChooser picks the address of a node with several interfaces. The default route of such a
// machine often leads elsewhere than to the other nodes.
type addressChooser struct {
	*app.Machine
	// usual is the address of the default route, which kubeadm and the kubelet take.
	usual netip.Addr
	own   []netip.Prefix
}

// newAddressChooser returns nil where the usual address must stay: under the name kubeadm, and on a
// node whose kubelet is set up with it already.
func newAddressChooser(ctx context.Context, m *app.Machine) *addressChooser {
	flags, err := nodefiles.ReadIfExists(ctx, m.Host, kubeletconf.FlagsFile)
	if m.Program == "kubeadm" || m.Addresses == nil || err != nil || flags != nil && !strings.Contains(string(flags), "--"+nodeIPFlag+"=") {
		return nil
	}
	c := &addressChooser{Machine: m}
	if c.usual, err = m.Address(); err != nil {
		return nil
	}
	c.own, _ = m.Addresses() // without them, the usual one stays
	c.own = slices.DeleteFunc(c.own, func(p netip.Prefix) bool { return !p.Addr().IsGlobalUnicast() || p.Addr().Is4() != c.usual.Is4() })
	if len(c.own) < 2 {
		return nil
	}
	return c
}

// towards returns the address from which this machine reaches a host of the cluster, zero if that
// is the usual one. It never returns the virtual address, which moves.
func (c *addressChooser) towards(ctx context.Context, host string, virtual netip.Addr) netip.Addr {
	if c == nil || host == "" {
		return netip.Addr{}
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Connect)
	defer cancel()
	target, err := netip.ParseAddr(strings.Trim(host, "[]"))
	if err != nil {
		resolved, _ := c.Resolve(ctx, host) // preflight reports a name that does not resolve
		if i := slices.IndexFunc(resolved, func(a netip.Addr) bool { return a.Unmap().Is4() == c.usual.Is4() }); i >= 0 {
			target = resolved[i].Unmap()
		}
	}
	if !target.IsGlobalUnicast() {
		return netip.Addr{}
	}
	var near []netip.Addr
	for _, p := range c.own {
		if p.Contains(target) && p.Addr() != virtual {
			near = append(near, p.Addr())
		}
	}
	if len(near) == 0 {
		near = c.sourceOfRoute(ctx, target)
	}
	if len(near) == 0 || slices.Contains(near, c.usual) {
		return netip.Addr{}
	}
	return near[0]
}

// sourceOfRoute asks the kernel; a UDP socket sends nothing when it connects.
func (c *addressChooser) sourceOfRoute(ctx context.Context, to netip.Addr) []netip.Addr {
	conn, err := c.DialTCP(ctx, "udp", netip.AddrPortFrom(to, config.DefaultBindPort).String())
	if err != nil {
		return nil
	}
	defer conn.Close()
	local, err := netip.ParseAddrPort(conn.LocalAddr().String())
	if source := local.Addr().Unmap(); err == nil && source != to && c.has(source) {
		return []netip.Addr{source}
	}
	return nil
}

func (c *addressChooser) has(a netip.Addr) bool {
	return slices.ContainsFunc(c.own, func(p netip.Prefix) bool { return p.Addr() == a })
}

// register gives the kubelet an address that it would not find by itself. A cloud provider, like the
// user, knows better.
func (c *addressChooser) register(n *config.Node, address netip.Addr) {
	_, set := config.LastArg(n.KubeletArgs, nodeIPFlag)
	_, cloud := config.LastArg(n.KubeletArgs, "cloud-provider")
	if c != nil && !set && !cloud && address != c.usual && c.has(address) {
		n.KubeletArgs = append(n.KubeletArgs, config.Arg{Name: nodeIPFlag, Value: address.String()})
	}
}

func virtualAddress(c *config.Cluster) netip.Addr {
	if c.LoadBalancer == nil {
		return netip.Addr{}
	}
	return c.LoadBalancer.VirtualIP
}

// chooseAddress sets the addresses of the first control plane, before its configuration is completed.
func chooseAddress(ctx context.Context, m *app.Machine, c *config.Init) {
	chooser, virtual := newAddressChooser(ctx, m), virtualAddress(&c.Cluster)
	if !c.Local.Address.IsValid() {
		host := c.Cluster.ControlPlaneEndpoint.Host
		if virtual.IsValid() {
			host = virtual.String()
		}
		c.Local.Address = chooser.towards(ctx, host, virtual)
	}
	chooser.register(&c.Node, c.Local.Address)
}

// chooseAddress sets the addresses of a joining node, once the cluster is known.
func (j *joiner) chooseAddress(ctx context.Context, endpoint string) {
	chooser, c := newAddressChooser(ctx, j.Machine), j.in.Config
	address := chooser.towards(ctx, endpoint, virtualAddress(&j.config.Cluster))
	if plane := c.ControlPlane; plane != nil {
		if j.givenAddress || !address.IsValid() {
			address = plane.Local.Address
		}
		plane.Local.Address = address
	}
	chooser.register(&j.config.Node, address)
}

// nodeAddress returns the address at which the other hosts reach a machine, with the length of its
// network, and its interface. Both are zero if they are not known.
func nodeAddress(m *app.Machine, c *config.Init) (netip.Prefix, string) {
	address := c.Local.Address
	if arg, set := config.LastArg(c.Node.KubeletArgs, nodeIPFlag); set && !address.IsValid() {
		first, _, _ := strings.Cut(arg.Value, ",")
		address, _ = netip.ParseAddr(first)
	}
	if !address.IsValid() {
		address, _ = m.Address()
	}
	if m.Interfaces == nil {
		return netip.Prefix{}, ""
	}
	list, _ := m.Interfaces()
	for _, i := range list {
		if n := slices.IndexFunc(i.Networks, func(p netip.Prefix) bool { return p.Addr() == address }); n >= 0 {
			return i.Networks[n], i.Name
		}
	}
	return netip.Prefix{}, ""
}
