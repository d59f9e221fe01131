package loadbalancer

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/lbfiles"
)

// Programs are the names of the programs that can be set up.
func Programs() []string { return []string{string(HAProxy), string(Keepalived), string(Nginx)} }

// Machine is what a load balancer is set up with.
type Machine struct {
	Host   host.Host
	DryRun bool // leaves out what only a changed host can show
	Dial   apiprobe.Dial
	// Listen tries whether an address ("0.0.0.0:6443") is free.
	Listen     func(address string) error
	Interfaces func() ([]Interface, error)
	Resolve    func(ctx context.Context, name string) ([]netip.Addr, error)
	Executable func() (string, error) // hactl's own path
	Now        func() time.Time
	// Ask asks the cluster behind a kubeconfig for its API servers, which
	// have the names of known, and for its endpoint, zero where that may not
	// be read.
	Ask func(ctx context.Context, kubeconfig string, known []lbfiles.Server) ([]lbfiles.Server, config.HostPort, error)
}

// Input says what a load balancer is to be. What is not given is found on
// the host and in the cluster.
type Input struct {
	// Program is one of Programs.
	Program string
	// Endpoint is what clients connect to, zero if it is not known.
	Endpoint config.HostPort
	// BindPort is where the balancer listens; 0 means the endpoint's port.
	BindPort uint16
	// OtherPorts are served as well, while the endpoint changes its port.
	OtherPorts config.PortList
	// Servers are the API servers, as NAME=ADDRESS:PORT or ADDRESS:PORT.
	Servers []string
	// Check is "readyz" or "tcp".
	Check string

	// VirtualIP is the address that Keepalived holds, as ADDRESS/PREFIX or
	// ADDRESS; "" means the endpoint, if that is an address.
	VirtualIP string
	// Interface is where; "" means the one whose network has VirtualIP.
	Interface string
	RouterID  int
	// Priority and State are this host's; 0 and "" mean by its place in
	// Balancers, or by each other.
	Priority int
	State    string
	// Balancers are the addresses of all hosts that may hold VirtualIP, in
	// the same order on each of them. Unicast makes them talk to each other
	// only.
	Balancers []string
	Unicast   bool

	// OwnServer is the API server of this host, as NAME=ADDRESS:PORT, where
	// the balancer is part of a control plane; else "".
	OwnServer string

	// Config is a cluster's configuration without defaults, nil for none.
	Config *config.Init
	// Kubeconfig leads to a cluster that runs, "" for none.
	Kubeconfig string
}

// serveLimit is how long a program may take to serve with a new configuration:
// HAProxy finds a server that is ready within two seconds, and Keepalived
// holds its address within four.
const serveLimit = 15 * time.Second

// Interface is a network interface of this host.
type Interface struct {
	Name     string
	Networks []netip.Prefix // each with the host's own address
}

// HostInterfaces lists those of this host.
func HostInterfaces() ([]Interface, error) {
	list, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var all []Interface
	for _, i := range list {
		addresses, err := i.Addrs()
		if err != nil {
			return nil, fmt.Errorf("addresses of %s: %w", i.Name, err)
		}
		f := Interface{Name: i.Name}
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				f.Networks = append(f.Networks, p)
			}
		}
		all = append(all, f)
	}
	return all, nil
}

// Balancer is one program as it is to be on this host.
type Balancer struct {
	Machine
	Program  Program
	Port     uint16
	Servers  []lbfiles.Server
	Keep     lbfiles.Keepalived // of Keepalived only
	Endpoint config.HostPort
	Warnings []string // what a person should know, though the file is right

	in      Input
	check   lbfiles.Check
	ofNode  bool // it is part of a control plane
	dialect dialect
}

// New completes the input from the host and the cluster. It changes nothing.
// It returns a fault of the input.
func New(ctx context.Context, m Machine, in Input) (*Balancer, error) {
	b := &Balancer{Machine: m, in: in, Program: Program(in.Program), Endpoint: in.Endpoint}
	if !slices.Contains(Programs(), in.Program) {
		return nil, usage(fmt.Sprintf("unknown load balancer %q", in.Program), "use one of: haproxy keepalived nginx")
	}
	if b.Endpoint.IsZero() && in.Config != nil {
		b.Endpoint = in.Config.Cluster.ControlPlaneEndpoint
	}
	if b.check = cmp.Or(lbfiles.Check(in.Check), lbfiles.CheckReadyz); b.check != lbfiles.CheckReadyz && b.check != lbfiles.CheckTCP {
		return nil, usage(fmt.Sprintf("unknown check %q", in.Check), "use --check readyz, or tcp for a cluster that refuses requests without credentials")
	}
	if err := b.findServers(ctx); err != nil {
		return nil, err
	}
	b.Port = cmp.Or(in.BindPort, b.Endpoint.Port, config.DefaultBindPort)
	if !b.Program.Balances() {
		if err := b.completeKeepalived(); err != nil {
			return nil, err
		}
	}
	b.dialect = b.findDialect(ctx)
	b.warn(ctx)
	return b, nil
}

// usage is a fault of what the user gave.
func usage(what string, fixes ...string) error {
	return faults.CodeUsage.Fault(what, nil, fixes...)
}

func (b *Balancer) otherPorts() config.PortList { return b.in.OtherPorts.Without(b.Port) }

// Render makes the file.
func (b *Balancer) Render(servers []lbfiles.Server) ([]byte, error) {
	var data []byte
	var err error
	switch b.Program {
	case HAProxy:
		data, err = lbfiles.HAProxy{
			Port: b.Port, OtherPorts: b.otherPorts().Ports(), Servers: servers, Check: b.check, OfNode: b.ofNode,
			IPv6: b.dialect.ipv6, Version: b.dialect.haproxy,
		}.Render()
	case Nginx:
		file := lbfiles.Nginx{Port: b.Port, OtherPorts: b.otherPorts().Ports(), Servers: servers, Version: b.dialect.nginx}
		if b.dialect.ipv6 {
			data, err = file.RenderDualStack()
		} else {
			data, err = file.Render()
		}
	default:
		data, err = b.Keep.Render()
	}
	if err != nil {
		return nil, usage(string(b.Program)+" cannot be set up like this: "+err.Error(), "see: hactl lb render "+string(b.Program)+" --help")
	}
	return data, nil
}

// addresses are those of the servers.
func addressesOf(servers []lbfiles.Server) []netip.AddrPort {
	var list []netip.AddrPort
	for _, s := range servers {
		list = append(list, s.Address)
	}
	return list
}

// Task is what the phases work from.
func (b *Balancer) Task(servers []lbfiles.Server, force bool) (Task, error) {
	config, err := b.Render(servers)
	if err != nil {
		return Task{}, err
	}
	t := Task{Machine: b.Machine, Program: b.Program, Config: config, Force: force, Port: b.Port, Limit: serveLimit, OfNode: b.ofNode}
	if b.Program.Balances() {
		t.Servers = addressesOf(servers)
		t.OtherPorts = b.otherPorts().Ports()
	} else {
		t.Address, t.Interface = b.Keep.Address.Addr(), b.Keep.Interface
	}
	return t, nil
}

// Where describes the address of the balancer.
func (b *Balancer) Where() string {
	if !b.Program.Balances() {
		return fmt.Sprintf("%s on %s", b.Keep.Address, b.Keep.Interface)
	}
	if others := b.otherPorts(); others != "" {
		return fmt.Sprintf("port %d, and also %s", b.Port, others)
	}
	return fmt.Sprintf("port %d", b.Port)
}

// SyncUnit returns the unit that follows the control planes. Its command names
// only what the files are made from.
func (b *Balancer) SyncUnit() (Unit, error) {
	hactl, err := b.Executable()
	if err != nil {
		return Unit{}, fmt.Errorf("find hactl's own path: %w", err)
	}
	command := []string{
		hactl, "lb", "sync", string(b.Program), fmt.Sprintf("--bind-port=%d", b.Port), "--check=" + string(b.check),
		"--kubeconfig=" + b.in.Kubeconfig,
	}
	if others := b.otherPorts(); others != "" {
		command = append(command, "--other-ports="+string(others))
	}
	if b.ofNode {
		command = append(command, "--virtual-ip="+b.in.VirtualIP, "--interface="+b.in.Interface,
			fmt.Sprintf("--router-id=%d", b.in.RouterID), "--own-server="+b.in.OwnServer)
		if b.in.Unicast {
			command = append(command, "--unicast")
		}
	}
	u := Unit{Host: b.Host, Command: command, After: b.Program.Unit(), OfNode: b.ofNode, Writes: b.Program.writes()}
	if b.ofNode {
		u.Writes = append(u.Writes, Keepalived.writes()...)
	}
	if b.in.Kubeconfig == config.FollowerConf {
		u.Hide = []string{config.KubernetesDir, config.KubeletDir, config.DefaultEtcdDir}
	}
	return u, nil
}

// CheckSyncUnit refuses a change that the unit of an earlier --sync would take
// back with the cluster's next change.
func (b *Balancer) CheckSyncUnit(ctx context.Context) error {
	unit, err := nodefiles.ReadIfExists(ctx, b.Host, SyncFile)
	if err != nil || len(unit) == 0 || !b.Program.Balances() {
		return err
	}
	command := strings.Join(cmdline.OfUnit(unit), " ")
	same := fmt.Sprintf("sync %s --bind-port=%d --check=%s ", b.Program, b.Port, b.check)
	hasSamePorts := strings.Join(units.Values(unit, "other-ports"), ",") == string(b.otherPorts())
	if strings.Contains(command, same) && hasSamePorts || !strings.Contains(command, fmt.Sprintf("sync %s ", b.Program)) {
		return nil
	}
	return faults.CodeUnsafe.Fault(SyncUnit+" keeps "+string(b.Program)+" with other settings, and would bring them back", nil).With(
		faults.Say("give it the new ones, too: add --sync and --kubeconfig"),
		faults.Here.Run("or take it away", "systemctl disable --now "+SyncUnit+" && rm "+SyncFile))
}
