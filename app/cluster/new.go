package cluster

import (
	"cmp"
	_ "embed"
	"fmt"
	"net/netip"
	"strings"
	"text/template"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
)

//go:embed new.yaml
var newFile string

// NewInput is what New needs from its caller.
type NewInput struct {
	// Hosts have the form [NAME=][USER@]ADDRESS. The first ControlPlanes of them are control planes;
	// zero means three if there are that many, and otherwise one.
	Hosts         []string
	ControlPlanes int
	// VirtualIP or Endpoint is needed for several control planes. With both, Endpoint is a name for VirtualIP.
	VirtualIP, Endpoint string
	// Version is "" for the newest patch release that hactl knows of, of the minor version that it is tested with.
	Version string
	// Name is the cluster's, and Recipient the public key for scheduled snapshots. Both may be "".
	Name, Recipient string
	// SSHPort is zero to leave it to the SSH configuration.
	SSHPort uint16
}

type newHost struct {
	Name, SSH, Role string
	Address         netip.Addr
}

// New returns a commented file for a new cluster. It contacts no host.
func New(in NewInput) (*Imported, error) {
	if in.ControlPlanes == 0 {
		if in.ControlPlanes = 1; len(in.Hosts) >= 3 {
			in.ControlPlanes = 3
		}
	}
	hosts, err := in.hosts()
	if err := cmp.Or(err, in.chooseEndpoint()); err != nil {
		return nil, err
	}
	in.Version = "v" + strings.TrimPrefix(cmp.Or(in.Version, release.Default().NewestPatch()), "v")
	if !releaseVersion.MatchString(in.Version) {
		return nil, faults.CodeUsage.Fault("--kubernetes-version is not an exact version", nil, "write one such as "+release.Default().Version)
	}
	workers := len(hosts) - in.ControlPlanes
	fewWorkers := workers == 0 || workers == 1 && in.ControlPlanes > 1
	pods, services := in.chooseRanges(hosts)
	var text strings.Builder
	if err := template.Must(template.New("").Parse(newFile)).Execute(&text, struct {
		NewInput
		Machines       []newHost
		Pods, Services netip.Prefix
		// FewWorkers says that applications need the control planes to outlast the loss of a host.
		FewWorkers bool
	}{in, hosts, pods, services, fewWorkers}); err != nil {
		return nil, err
	}
	s, err := spec.Load("the new file", ".", []byte(text.String()))
	if err != nil {
		return nil, err
	}
	r := &Imported{Config: text.String(), Warnings: s.Warnings}
	for _, p := range append(s.Cluster.InstallProblems(), s.Unbuildable...) {
		r.Warnings = append(r.Warnings, "edit it before use: "+p.String())
	}
	return r, nil
}

// chooseRanges returns ranges for pods and Services that avoid the hosts and the endpoint.
func (in *NewInput) chooseRanges(hosts []newHost) (pods, services netip.Prefix) {
	var uses []ranges.Use
	for _, h := range hosts {
		uses = append(uses, ranges.Address(h.Address, h.Name))
	}
	endpoint, _ := config.ParseHostPort(in.Endpoint) // the file's validation reports the error
	if address, err := netip.ParseAddr(endpoint.Host); err == nil {
		uses = append(uses, ranges.Address(address, "the endpoint"))
	}
	if address, _, err := config.ParseVirtualIP(in.VirtualIP); err == nil {
		uses = append(uses, ranges.Address(address, "the endpoint"))
	}
	if network, err := netip.ParsePrefix(in.VirtualIP); err == nil {
		uses = append(uses, ranges.Use{Prefix: network.Masked()})
	}
	return ranges.Choose(hosts[0].Address.Unmap(), uses)
}

func (in *NewInput) hosts() (list []newHost, _ error) {
	if in.ControlPlanes < 1 || in.ControlPlanes > len(in.Hosts) {
		return nil, faults.CodeUsage.Fault(fmt.Sprintf("%d hosts cannot have %d control planes", len(in.Hosts), in.ControlPlanes), nil,
			"list the hosts as arguments, the control planes first")
	}
	for i, given := range in.Hosts {
		h, rest := newHost{Name: fmt.Sprint("worker-", i+1-in.ControlPlanes)}, given
		if i < in.ControlPlanes {
			h.Name, h.Role = fmt.Sprint("cp-", i+1), string(spec.ControlPlane)
		}
		if name, after, named := strings.Cut(rest, "="); named {
			h.Name, rest = name, after
		}
		user, after, hasUser := strings.Cut(rest, "@")
		if hasUser {
			rest = after
		}
		address, err := netip.ParseAddr(rest)
		if err != nil || !spec.IsName(h.Name) || hasUser && user != "" && !spec.IsDestination(user) {
			return nil, faults.CodeUsage.Fault(fmt.Sprintf("%.80q is not [NAME=][USER@]ADDRESS", given), nil,
				"give the IP address at which the other hosts reach it, such as cp-1=admin@10.0.0.11")
		}
		h.Address = address
		login := ""
		if hasUser && user != "" {
			login = user + "@"
			h.SSH = login + address.String()
		}
		if in.SSHPort != 0 {
			h.SSH = "ssh://" + login + netip.AddrPortFrom(address, in.SSHPort).String()
		}
		list = append(list, h)
	}
	return list, nil
}

func (in *NewInput) chooseEndpoint() error {
	switch {
	case in.VirtualIP != "":
		address, _, err := config.ParseVirtualIP(in.VirtualIP)
		if err != nil {
			return faults.CodeUsage.Fault("--virtual-ip is not an address", err, "write one such as 10.0.0.100/24")
		}
		endpoint, err := config.ParseHostPort(cmp.Or(in.Endpoint, netip.AddrPortFrom(address, config.BalancerPort).String()))
		if other, isAddress := netip.ParseAddr(endpoint.Host); err != nil || isAddress == nil && other != address {
			return faults.CodeUsage.Fault("with --virtual-ip, --control-plane-endpoint must be a DNS name for that address", err,
				"write one such as api.example.com, or leave it out")
		}
		endpoint.Port = cmp.Or(endpoint.Port, config.BalancerPort)
		in.Endpoint = endpoint.String()
	case in.Endpoint == "" && in.ControlPlanes > 1:
		return faults.CodeUsage.Fault("several control planes need one address that leads to all of them", nil,
			"name a free one in their network: --virtual-ip 10.0.0.100/24", "or that of your load balancer: --control-plane-endpoint HOST:PORT",
			"or do with one: --control-planes 1")
	}
	return nil
}
