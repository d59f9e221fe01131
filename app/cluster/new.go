package cluster

import (
	"cmp"
	_ "embed"
	"fmt"
	"net/netip"
	"strings"
	"text/template"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/phases"
)

//go:embed new.yaml
var newFile string

// NewInput is what New needs from its caller.
type NewInput struct {
	// Hosts have the form [NAME=][USER@]ADDRESS. The first ControlPlanes of them are control planes;
	// zero means three if there are that many, and otherwise one.
	Hosts         []string
	ControlPlanes int
	// VirtualIP or else Endpoint is needed for several control planes.
	VirtualIP, Endpoint string
	// Version is "" for the newest that hactl is tested with.
	Version string
}

type newHost struct{ Name, Address, User, Role string }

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
	in.Version = "v" + strings.TrimPrefix(cmp.Or(in.Version, release.Default().Version), "v")
	if !releaseVersion.MatchString(in.Version) {
		return nil, phases.CodeUsage.Fault("--kubernetes-version is not an exact version", nil, "write one such as "+release.Default().Version)
	}
	var text strings.Builder
	if err := template.Must(template.New("").Parse(newFile)).Execute(&text, struct {
		NewInput
		Machines []newHost
		IPv6     bool
		SafeEtcd string
	}{in, hosts, strings.Contains(hosts[0].Address, ":"), release.Nearest(in.Version).SafeEtcd()}); err != nil {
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

func (in *NewInput) hosts() (list []newHost, _ error) {
	if in.ControlPlanes < 1 || in.ControlPlanes > len(in.Hosts) {
		return nil, phases.CodeUsage.Fault(fmt.Sprintf("%d hosts cannot have %d control planes", len(in.Hosts), in.ControlPlanes), nil,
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
		if user, after, named := strings.Cut(rest, "@"); named {
			h.User, rest = user, after
		}
		address, err := netip.ParseAddr(rest)
		if err != nil || !spec.IsName(h.Name) || h.User != "" && !spec.IsDestination(h.User) {
			return nil, phases.CodeUsage.Fault(fmt.Sprintf("%.80q is not [NAME=][USER@]ADDRESS", given), nil,
				"give the IP address at which the other hosts reach it, such as cp-1=admin@10.0.0.11")
		}
		h.Address = address.String()
		list = append(list, h)
	}
	return list, nil
}

// balancerPort is that of HAProxy on the control planes, whose API servers have 6443.
const balancerPort = 8443

func (in *NewInput) chooseEndpoint() error {
	switch {
	case in.VirtualIP != "" && in.Endpoint != "":
		return phases.CodeUsage.Fault("--virtual-ip and --control-plane-endpoint exclude each other", nil, "leave one out")
	case in.VirtualIP != "":
		address, _, err := config.ParseVirtualIP(in.VirtualIP)
		if err != nil {
			return phases.CodeUsage.Fault("--virtual-ip is not an address", err, "write one such as 10.0.0.100/24")
		}
		in.Endpoint = netip.AddrPortFrom(address, balancerPort).String()
	case in.Endpoint == "" && in.ControlPlanes > 1:
		return phases.CodeUsage.Fault("several control planes need one address that leads to all of them", nil,
			"name a free one in their network: --virtual-ip 10.0.0.100/24", "or that of your load balancer: --control-plane-endpoint HOST:PORT",
			"or do with one: --control-planes 1")
	}
	return nil
}
