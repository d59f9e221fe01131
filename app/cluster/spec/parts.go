package spec

import (
	"maps"
	"slices"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// The names of the parts that hactl node configure does not set.
const (
	KeepLabels    = "labels-and-taints"
	KeepSnapshots = "snapshots"
)

// part is something that the file gives its hosts. Validation, keep, the import and the exports loop over parts.
type part struct {
	name string
	// keepable says that apply removes it when it is no longer in the file, so that keep accepts it.
	keepable bool
	// configured says that hactl node configure sets it.
	configured bool
	// unexported says that a playbook or user data cannot give it to a worker.
	unexported bool
	// isSet reports whether the file says anything of it for a host.
	isSet func(*Spec, Host) bool
	// same reports whether two records agree on it. It is nil if an import takes it from the latest record.
	same func(r, other *Record) bool
	// dropEdit takes its unproven value out of a record that has Before.
	dropEdit func(*Record)
	// field is nil unless it is a field of wire.Machine.
	field *machineField
}

// parts returns the table. A new field of wire.Machine needs a row that machinePart makes.
func parts() []part {
	return []part{
		{
			name: nodeinfo.PartProxy, keepable: true, configured: true, unexported: true,
			isSet:    func(s *Spec, h Host) bool { return s.proxyOf(h) != nil },
			same:     func(r, other *Record) bool { return sameJSON(r.Hosts.Proxy, other.Hosts.Proxy) },
			dropEdit: func(r *Record) { r.Hosts.Proxy = nil },
		},
		machinePart(nodeinfo.PartPackages, machineField{
			entries: func(m wire.Machine) int { return len(m.Packages) },
			equal:   func(a, b wire.Machine) bool { return slices.Equal(a.Packages, b.Packages) },
			assign:  func(to *wire.Machine, from wire.Machine) { to.Packages = from.Packages },
			check:   func(l *loader, at string, _ Role, m wire.Machine) { l.checkAll(at, nodeinfo.PackageName, m.Packages) },
			merge:   func(to *nodeinfo.Settings, m wire.Machine) { to.Packages = union(to.Packages, m.Packages) },
		}),
		machinePart(nodeinfo.PartModules, machineField{
			removed: true,
			entries: func(m wire.Machine) int { return len(m.Modules) },
			equal:   func(a, b wire.Machine) bool { return slices.Equal(a.Modules, b.Modules) },
			assign:  func(to *wire.Machine, from wire.Machine) { to.Modules = from.Modules },
			check:   func(l *loader, at string, _ Role, m wire.Machine) { l.checkAll(at, nodeinfo.ModuleName, m.Modules) },
			merge:   func(to *nodeinfo.Settings, m wire.Machine) { to.Modules = union(to.Modules, m.Modules) },
		}),
		machinePart(nodeinfo.PartSysctls, machineField{
			removed: true,
			entries: func(m wire.Machine) int { return len(m.Sysctls) },
			equal:   func(a, b wire.Machine) bool { return maps.Equal(a.Sysctls, b.Sysctls) },
			assign:  func(to *wire.Machine, from wire.Machine) { to.Sysctls = from.Sysctls },
			check:   (*loader).checkSysctls,
			merge:   mergeSysctls,
		}),
		{
			name: nodeinfo.PartRegistries, keepable: true, configured: true, unexported: true,
			isSet:    func(s *Spec, h Host) bool { return h.Role.IsNode() && len(s.Registries) > 0 },
			same:     func(r, other *Record) bool { return sameJSON(r.Hosts.Registries, other.Hosts.Registries) },
			dropEdit: func(r *Record) { r.Hosts.Registries = nil },
		},
		{
			name: nodeinfo.PartKubelet, keepable: true, configured: true,
			isSet:    func(s *Spec, h Host) bool { return len(s.Settings(h).KubeletFlags) > 0 },
			same:     (*Record).registersAs,
			dropEdit: (*Record).restoreRegistrations,
		},
		{
			name: KeepLabels, keepable: true,
			isSet: func(s *Spec, h Host) bool {
				m := s.Labeling(h)
				return len(m.Lasting)+len(m.Initial) > 0 || m.Decides
			},
		},
		{
			name: KeepSnapshots, keepable: true,
			isSet:    func(s *Spec, _ Host) bool { return s.Snapshots != nil },
			same:     func(r, other *Record) bool { return sameJSON(r.Hosts.Snapshots, other.Hosts.Snapshots) },
			dropEdit: func(r *Record) { r.Hosts.Snapshots = nil },
		},
		{
			name:     "software",
			same:     func(r, other *Record) bool { return sameJSON(r.Hosts.Software, other.Hosts.Software) },
			dropEdit: func(r *Record) { r.Hosts.Software = r.Before.Hosts.Software },
		},
		{
			name:     "networkPolicies",
			same:     func(r, other *Record) bool { return sameJSON(r.Hosts.NetworkPolicies, other.Hosts.NetworkPolicies) },
			dropEdit: func(r *Record) { r.Hosts.NetworkPolicies = r.Before.Hosts.NetworkPolicies },
		},
		{
			name: "charts",
			same: func(r, other *Record) bool { return sameJSON(r.Hosts.Charts, other.Hosts.Charts) },
			dropEdit: func(r *Record) {
				r.Hosts.Charts = r.Before.Hosts.Charts
				r.Hosts.PodNetwork = r.Before.Hosts.PodNetwork
				r.Hosts.CloudProvider = r.Before.Hosts.CloudProvider
			},
		},
	}
}

// partNames returns the names of the parts that have a property, in the table's order.
func partNames(has func(part) bool) (names []string) {
	for _, p := range parts() {
		if has(p) {
			names = append(names, p.name)
		}
	}
	return names
}

// Unexported names the parts that the file gives a host, and that another engine cannot give it.
func (s *Spec) Unexported(h Host) []string {
	return partNames(func(p part) bool { return p.unexported && p.isSet(s, h) })
}
