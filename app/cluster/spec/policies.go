package spec

import (
	"encoding/json"
	"net/netip"
	"path"
	"slices"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/addons/netpolicy"
)

func (l *loader) readPolicies(w *wire.Hosts) {
	const onlyForFlannel = "is only for the flannel that hactl installs: podNetwork: flannel"
	l.NetworkPolicies = config.SwitchOf(w.NetworkPolicies)
	if l.PodNetwork != "" {
		return
	}
	if w.NetworkPolicies != nil {
		l.problem("networkPolicies", "remove it", onlyForFlannel)
	}
	if w.Software.KubeRouter != "" {
		l.problem("software.kubeRouter", "remove it", onlyForFlannel)
	}
}

// enforcingCharts are the names under which the makers of other policy controllers publish them.
var enforcingCharts = []string{"antrea", "calico", "cilium", "kube-network-policies", "kube-router", "tigera-operator"}

// ListedEnforcer names a chart or a DaemonSet of the file that enforces NetworkPolicies, "" if there is none.
func (s *Spec) ListedEnforcer() string {
	for _, c := range s.Charts {
		if slices.Contains(enforcingCharts, path.Base(c.Reference)) {
			return "the chart " + c.Name
		}
	}
	for _, m := range s.AllManifests() {
		for _, o := range m.Objects {
			var set appsv1.DaemonSet
			isSet := o.Kind == "DaemonSet" && json.Unmarshal(manifest.Encode([]manifest.Object{o}), &set) == nil
			if isSet && netpolicy.IsEnforcer(&set) {
				return "DaemonSet " + o.Namespace + "/" + o.Name
			}
		}
	}
	return ""
}

// LearnAddresses takes the addresses that hosts have, by name. With two IP families, the policy controller needs both on
// each Node. A host that has exactly one of the other family registers with both.
func (s *Spec) LearnAddresses(held map[string][]string) {
	mayEnforce := s.PodNetwork != "" && s.NetworkPolicies != config.Off
	if !mayEnforce || len(s.Cluster.Networking.PodSubnets) < 2 || s.CloudProvider != "" {
		return
	}
	ranges := slices.Concat(s.Cluster.Networking.PodSubnets, s.Cluster.Networking.ServiceSubnets)
	s.secondAddresses = map[string]netip.Addr{}
	for _, h := range s.Hosts {
		var others []netip.Addr
		for _, text := range held[h.Name] {
			a, err := netip.ParseAddr(text)
			isOther := err == nil && a.Zone() == "" && a.Is4() != h.Address.Is4()
			isOfCluster := a == s.VirtualIP() || slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(a) })
			if isOther && !isOfCluster {
				others = append(others, a)
			}
		}
		if len(others) == 1 {
			s.secondAddresses[h.Name] = others[0]
		}
	}
}

// newNode is Registration for a host that joins. One in service keeps its addresses.
func (s *Spec) newNode(h Host) config.Node {
	node := s.Registration(h)
	second, isKnown := s.secondAddresses[h.Name]
	for i, a := range node.KubeletArgs {
		if isKnown && a.Name == "node-ip" && a.Value == h.Address.String() {
			node.KubeletArgs[i].Value += "," + second.String()
		}
	}
	return node
}

// LacksFamily reports whether the Node of a new host would have no address in one IP family of the pods.
func (s *Spec) LacksFamily(h Host) bool {
	_, isKnown := s.secondAddresses[h.Name]
	own := s.NodeAddresses(h)
	isLeftToProvider := slices.ContainsFunc(own, netip.Addr.IsUnspecified)
	return len(s.Cluster.Networking.PodSubnets) > 1 && len(own) < 2 && !isKnown && !isLeftToProvider
}
