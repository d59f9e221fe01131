package spec

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	kubeletapis "k8s.io/kubelet/pkg/apis"

	"github.com/hactl/hactl/config"
)

// checkUsable finds settings with which a host cannot join. A running cluster must stay
// manageable with them, so they are not errors of Load.
func (l *loader) checkUsable() {
	l.Unjoinable = map[string][]config.Problem{}
	for i, h := range l.Hosts {
		if h.Absent {
			continue
		}
		at := fmt.Sprintf("hosts[%d]", i)
		problems := l.addressProblems(at, h)
		if h.Role.IsNode() {
			problems = append(problems, l.kubeletProblems(at, h)...)
		}
		l.Documents.Locate(problems)
		l.Unjoinable[h.Name] = problems
		for _, p := range problems {
			if !slices.Contains(l.Unbuildable, p) {
				l.Unbuildable = append(l.Unbuildable, p)
			}
		}
	}
}

// VirtualIP returns the address that Keepalived holds, zero if there is none.
func (s *Spec) VirtualIP() netip.Addr {
	if lb := s.Cluster.LoadBalancer; lb != nil {
		return lb.VirtualIP
	}
	if len(s.Present(LoadBalancer)) == 0 || !s.HasVirtualIP() {
		return netip.Addr{}
	}
	address, _, _ := config.ParseVirtualIP(cmp.Or(s.Keepalived.VirtualIP, s.Cluster.ControlPlaneEndpoint.Host))
	return address
}

// NodeAddresses returns those with which a host's kubelet registers.
func (s *Spec) NodeAddresses(h Host) (list []netip.Addr) {
	arg, _ := config.LastArg(s.Registration(h).KubeletArgs, "node-ip")
	for text := range strings.SplitSeq(arg.Value, ",") {
		if a, err := netip.ParseAddr(strings.TrimSpace(text)); err == nil {
			list = append(list, a.Unmap())
		}
	}
	return list
}

func (l *loader) addressProblems(at string, h Host) (list []config.Problem) {
	if !h.Address.IsValid() {
		return nil
	}
	if h.Address == l.VirtualIP() {
		list = append(list, config.Problem{
			Path: at + ".address", What: fmt.Sprintf("%s is also the virtual address, so two machines would claim it", h.Address),
			Fix: "choose a virtual address that no host has",
		})
	}
	if !h.Role.IsNode() {
		return list
	}
	own := l.NodeAddresses(h)
	if !slices.Contains(own, h.Address) && !slices.ContainsFunc(own, netip.Addr.IsUnspecified) {
		list = append(list, config.Problem{
			Path: at + ".nodeRegistration.kubeletExtraArgs", What: fmt.Sprintf("node-ip lacks the host's address %s", h.Address),
			Fix: "name it there, or remove node-ip",
		})
	}
	sameFamily := func(p netip.Prefix) bool { return p.Addr().Is4() == h.Address.Is4() }
	if l.PodNetwork != "" && len(own) == 1 && !slices.ContainsFunc(l.Cluster.Networking.PodSubnets, sameFamily) {
		list = append(list, config.Problem{
			Path: "podNetwork", What: "networking.podSubnet has another IP family than the hosts, so flannel would not start",
			Fix: "set podSubnet and serviceSubnet, for IPv6 such as fd00:10:244::/56 and fd00:10:96::/112",
		})
	}
	return list
}

func (l *loader) kubeletProblems(at string, h Host) (list []config.Problem) {
	for _, arg := range l.Registration(h).KubeletArgs {
		path := "nodeRegistration.kubeletExtraArgs"
		if own := h.registration.KubeletArgs; len(own) > 0 {
			path = at + "." + path
		}
		if arg.Name == "hostname-override" && !strings.EqualFold(strings.TrimSpace(arg.Value), h.Name) {
			list = append(list, config.Problem{
				Path: path, What: fmt.Sprintf("hostname-override gives %s another name", h.Name), Fix: "remove it; the field name names the Node",
			})
		}
		if arg.Name != "node-labels" {
			continue
		}
		for label := range strings.SplitSeq(arg.Value, ",") {
			if key, _, _ := strings.Cut(strings.TrimSpace(label), "="); isReservedLabel(key) {
				list = append(list, config.Problem{
					Path: path, What: fmt.Sprintf("the kubelet does not start with the label %q in node-labels", key),
					Fix: "move it to the labels of the host or its role",
				})
			}
		}
	}
	return list
}

// isReservedLabel follows the validation of --node-labels (kubernetes v1.37, cmd/kubelet/app/options).
func isReservedLabel(key string) bool {
	prefix, _, hasPrefix := strings.Cut(key, "/")
	reserved := strings.HasSuffix("."+prefix, ".kubernetes.io") || strings.HasSuffix("."+prefix, ".k8s.io")
	return hasPrefix && reserved && !kubeletapis.IsKubeletLabel(key)
}
