package clustertest

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// KubeVIPFile is where kube-vip's guide puts the manifest. A control plane runs kube-vip if its Disk has
// one in that directory.
const KubeVIPFile = config.ManifestsDir + "/kube-vip.yaml"

// KubeVIPManifest returns the manifest of a kube-vip for that address.
func KubeVIPManifest(address string) string {
	return `kind: Pod
metadata: {name: kube-vip, namespace: kube-system}
spec:
  containers:
  - name: kube-vip
    image: example.org/kube-vip:v1.2.3
    args: [manager]
    env: [{name: vip_arp, value: "true"}, {name: cp_enable, value: "true"}, {name: address, value: "` + address + `"}]
`
}

// kubeVIP returns what a machine's manifests say of it, nil if it has none.
func (w *World) kubeVIP(m *Machine) *nodeinfo.KubeVIP {
	for file, content := range m.Disk {
		if !strings.HasPrefix(file, config.ManifestsDir) || path.Dir(file) != config.ManifestsDir {
			continue
		}
		found, parsed := w.manifests[content]
		if !parsed {
			found = holders.InManifest([]byte(content))
			w.manifests[content] = found
		}
		if found == nil {
			continue
		}
		k := found.KubeVIP
		k.Manifest = file
		switch {
		case m.Role != nodeinfo.ControlPlane:
		case m.KubeVIPExits:
			k.State = string(kubevip.Exiting)
		default: // the API also shows this for a host that is down
			k.State = string(kubevip.Running)
			k.Works = true
		}
		return &k
	}
	return nil
}

// Holder returns the host whose kube-vip has the address, "" if none has. It stays with World.LeaseHolder
// while that host can hold it, and otherwise goes to the first one that can.
func (w *World) Holder() string {
	for _, name := range append([]string{w.LeaseHolder}, slices.Sorted(maps.Keys(w.Machines))...) {
		m := w.Machines[name]
		if m == nil {
			continue
		}
		if k := w.kubeVIP(m); k != nil && k.Works && w.serves(m) {
			w.LeaseHolder = name
			return name
		}
	}
	return ""
}

// isKubeVIPs reports whether an address has ever been in the manifest of a kube-vip that the world has looked at.
func (w *World) isKubeVIPs(address string) bool {
	for _, m := range w.Machines {
		w.kubeVIP(m)
	}
	for _, k := range w.manifests {
		if k != nil && slices.Contains(k.Addresses, address) {
			return true
		}
	}
	return false
}

func (w *World) kubeVIPLeads(address string) bool {
	holder := w.Holder()
	return holder != "" && slices.Contains(w.kubeVIP(w.Machines[holder]).Addresses, address)
}

func (p *process) addKubeVIPFacts(f *nodeinfo.Facts) {
	if f.KubeVIP = p.kubeVIP(p.m); f.KubeVIP != nil && p.Holder() == p.m.Hostname {
		f.KubeVIP.Holds = true
		f.Addresses = slices.Concat(f.Addresses, f.KubeVIP.Addresses)
	}
}

// addKubeVIPStatus adds what the API shows of kube-vip, and what hactl's own code finds about it.
func (p *process) addKubeVIPStatus(s *health.Status) {
	for _, n := range s.Nodes.Items {
		m := p.Machines[n.Name]
		if k := p.kubeVIP(m); k != nil && m.Role == nodeinfo.ControlPlane {
			k.Node = n.Name
			k.Manifest = ""
			k.Holds = p.Holder() == n.Name
			s.KubeVIP = append(s.KubeVIP, *k)
		}
	}
	if len(s.KubeVIP) > 0 {
		s.Endpoint = p.m.Cluster.Server
	}
}
