package prepare

import (
	"context"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	kubeletPort    = 10250
	etcdClientPort = 2379
	etcdPeerPort   = 2380
	// connectAny is the SELinux boolean without which HAProxy cannot reach port 6443, which has no
	// type in the policy (fedora-selinux/selinux-policy, rhcs.te).
	connectAny = "haproxy_connect_any"
	// checkAny is the same for Keepalived's check of the balancer on its host (keepalived.te).
	checkAny = "keepalived_connect_any"
)

// balances reports whether the machine runs HAProxy and Keepalived.
func (t *Task) balances() bool {
	return t.Role == LoadBalancer || t.Role == ControlPlane && t.Cluster.LoadBalancer != nil
}

// openings returns what other hosts must reach on this one.
func (t *Task) openings(ctx context.Context) (list []firewall.Opening) {
	api := int(t.APIPort)
	if api == 0 {
		api = config.DefaultBindPort
	}
	if t.Role == ControlPlane {
		list = append(list, firewall.TCP(api))
	}
	if t.Role == EtcdHost || t.Role == ControlPlane && t.Cluster.Etcd.External == nil && t.Cluster.Datastore == nil {
		list = append(list, firewall.TCP(etcdClientPort), firewall.TCP(etcdPeerPort))
	}
	if t.balances() {
		if port := int(t.Cluster.ControlPlaneEndpoint.Port); port != 0 {
			api = port
		}
		list = append(list, firewall.TCP(api))
		for _, port := range t.Cluster.OtherPorts(uint16(api)).Ports() {
			list = append(list, firewall.TCP(int(port)))
		}
		list = append(list, t.vrrp(ctx)...)
	}
	if !t.isNode() {
		return list
	}
	list = append(list, firewall.TCP(kubeletPort))
	if t.Flannel {
		list = append(list, firewall.Flannel)
	}
	for port := range strings.SplitSeq(t.Ports, ",") {
		if port != "" && !slices.Contains(list, firewall.Opening(port)) {
			list = append(list, firewall.Opening(port))
		}
	}
	// Packets to a Service have a pod's address by the time they are filtered.
	pods := t.Cluster.Networking.PodSubnets
	list = slices.Concat(list, firewall.Subnets(pods...), firewall.Routes(t.Routes.Sources(), pods))
	if t.Flannel && t.Cluster.KubeProxy.Mode != "nftables" && firewall.YieldsToFlannel(ctx, t.Host) {
		return list
	}
	return append(list, firewall.Published(pods...)...)
}

var ufwWithoutIPv6 = regexp.MustCompile(`(?mi)^\s*IPV6=["']?no`)

// vrrp returns the opening for the family of the virtual address. A load balancer host may be prepared
// before that address is known, and then opens each family that it has.
func (t *Task) vrrp(ctx context.Context) []firewall.Opening {
	virtual, _ := netip.ParseAddr(strings.Trim(t.Cluster.ControlPlaneEndpoint.Host, "[]"))
	if lb := t.Cluster.LoadBalancer; lb != nil {
		virtual = lb.VirtualIP
	}
	if virtual.IsValid() || !t.hasIPv6(ctx) || ufwWithoutIPv6.MatchString(t.text(ctx, "/etc/default/ufw")) {
		return []firewall.Opening{firewall.VRRPFor(virtual)}
	}
	return []firewall.Opening{firewall.VRRP, firewall.VRRPFor(netip.IPv6Unspecified())}
}

// hasIPv6 reports whether the machine has an IPv6 address of global scope.
func (t *Task) hasIPv6(ctx context.Context) bool {
	const scopeColumn, global = 3, "00"
	for line := range strings.Lines(t.text(ctx, "/proc/net/if_inet6")) {
		if columns := strings.Fields(line); len(columns) > scopeColumn && columns[scopeColumn] == global {
			return true
		}
	}
	return false
}

func (t *Task) closed(ctx context.Context) (firewall.Kind, []firewall.Opening, error) {
	kind := firewall.Active(ctx, t.Host)
	if kind == firewall.None {
		return kind, nil, nil
	}
	missing, err := kind.Missing(ctx, t.Host, t.Interface, t.openings(ctx)...)
	return kind, missing, err
}

// FirewallPhase opens the ports of the machine's role in firewalld or ufw, if one of them is on.
func FirewallPhase() workflow.Phase[Task] {
	return previewable(workflow.Phase[Task]{
		Name: "firewall", Title: "open the cluster's ports in firewalld or ufw",
		Flags:  []string{"open-firewall", "open-port", "pod-network", "route-to-pods-from"},
		Writes: []string{"rules of firewalld or ufw"},
		Skip: func(t *Task) string {
			if t.OpenFirewall {
				return ""
			}
			return "not requested: --open-firewall"
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			_, missing, err := t.closed(ctx)
			return workflow.DoneIf(len(missing) == 0, err)
		},
		Apply: func(ctx context.Context, t *Task) error {
			kind, missing, err := t.closed(ctx)
			if err != nil {
				return err
			}
			if err := kind.Open(ctx, t.Host, t.Interface, missing...); err != nil {
				return faults.CodeFailed.Fault("cannot open the ports in "+string(kind), err, "open them yourself: "+kind.Command(missing...), sameAgain)
			}
			return nil
		},
	})
}

// unsetBooleans returns those of SELinux that the machine's load balancer needs, and that are off.
func (t *Task) unsetBooleans(ctx context.Context) (names []string) {
	for _, name := range []string{connectAny, checkAny} {
		if value := t.text(ctx, "/sys/fs/selinux/booleans/"+name); t.balances() && value != "" && value[0] == '0' {
			names = append(names, name)
		}
	}
	return names
}

func selinuxPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "selinux", Title: "let HAProxy reach the API servers under SELinux", Hidden: true,
		Writes: []string{"the SELinux booleans " + connectAny + " and " + checkAny},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			return workflow.DoneIf(len(t.unsetBooleans(ctx)) == 0, nil)
		},
		Apply: func(ctx context.Context, t *Task) error {
			for _, name := range t.unsetBooleans(ctx) {
				if err := t.run(ctx, "setsebool", "-P", name, "on"); err != nil {
					return faults.CodeFailed.Fault("cannot set the SELinux boolean "+name, err, "install policycoreutils", sameAgain)
				}
			}
			return nil
		},
	}
}
