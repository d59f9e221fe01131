package spec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Follow returns the record that takes the place of a previous one, which may be missing or damaged. Unproven
// says that its apply has yet to succeed.
func Follow(record, previous []byte, unproven bool) ([]byte, error) {
	old, unusable := ReadRecord(previous)
	if unusable != nil {
		return record, nil
	}
	r, err := ReadRecord(record)
	if err != nil {
		return nil, err
	}
	if left := r.stillOmitted(old); !reflect.DeepEqual(left, wire.Hosts{}) {
		r.Inherited = &left
	}
	if proven := cmp.Or(old.Before, old); unproven && len(r.differences(proven)) > 0 {
		r.Before = &Record{Format: RecordFormat, Hosts: proven.Hosts, Registrations: proven.Registrations}
	}
	if r.Before == nil && r.Inherited == nil {
		return record, nil
	}
	return json.Marshal(r)
}

// AllOmitted returns what an import cannot bring back, of this file and of earlier ones.
func (r *Record) AllOmitted() wire.Hosts {
	all := r.Omitted
	if old := r.Inherited; old != nil {
		all.Files, all.Manifests = slices.Concat(all.Files, old.Files), slices.Concat(all.Manifests, old.Manifests)
		all.Charts, all.Registries = slices.Concat(all.Charts, old.Charts), slices.Concat(all.Registries, old.Registries)
		all.Proxy, all.Snapshots = cmp.Or(all.Proxy, old.Proxy), cmp.Or(all.Snapshots, old.Snapshots)
		all.PodNetwork, all.CloudProvider = cmp.Or(all.PodNetwork, old.PodNetwork), cmp.Or(all.CloudProvider, old.CloudProvider)
	}
	return all
}

// stillOmitted returns what an older record has omitted, and what this file leaves on the hosts without setting it.
func (r *Record) stillOmitted(older *Record) (left wire.Hosts) {
	old, own := older.AllOmitted(), &r.Omitted
	keeps := func(part string) bool { return slices.Contains(r.Hosts.Keep, part) }
	if len(own.Files) == 0 {
		left.Files = old.Files
	}
	if len(own.Manifests) == 0 {
		left.Manifests = old.Manifests
	}
	if len(own.Registries) == 0 && keeps(nodeinfo.PartRegistries) {
		left.Registries = old.Registries
	}
	if own.Proxy == nil && keeps(nodeinfo.PartProxy) {
		left.Proxy = old.Proxy
	}
	if own.Snapshots == nil && keeps(KeepSnapshots) {
		left.Snapshots = old.Snapshots
	}
	for _, c := range old.Charts {
		same := func(other wire.Chart) bool { return other.Name == c.Name && other.Namespace == c.Namespace }
		if !slices.ContainsFunc(slices.Concat(own.Charts, r.Hosts.Charts), same) {
			left.Charts = append(left.Charts, c)
		}
	}
	if r.Hosts.PodNetwork+own.PodNetwork == "" {
		left.PodNetwork = old.PodNetwork
	}
	if r.Hosts.CloudProvider+own.CloudProvider == "" {
		left.CloudProvider = old.CloudProvider
	}
	return left
}

// differences names the fields that a failed apply rolls back, and in which two records differ.
func (r *Record) differences(other *Record) (names []string) {
	a, b := &r.Hosts, &other.Hosts
	for name, same := range map[string]bool{
		nodeinfo.PartProxy: sameJSON(a.Proxy, b.Proxy), nodeinfo.PartRegistries: sameJSON(a.Registries, b.Registries),
		nodeinfo.PartSysctls: r.setsUpAs(other, func(x, y wire.Machine) bool { return maps.Equal(x.Sysctls, y.Sysctls) }),
		nodeinfo.PartModules: r.setsUpAs(other, func(x, y wire.Machine) bool { return slices.Equal(x.Modules, y.Modules) }),
		nodeinfo.PartKubelet: sameJSON(r.Registrations, other.Registrations) && r.registersHostsAs(other),
		KeepSnapshots:        sameJSON(a.Snapshots, b.Snapshots),
		"software":           sameJSON(a.Software, b.Software), "charts": sameJSON(a.Charts, b.Charts),
	} {
		if !same {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// setsUpAs reports whether two records have the same setting for all hosts, for each role, and for each host of this one.
func (r *Record) setsUpAs(other *Record, same func(x, y wire.Machine) bool) bool {
	a, b := &r.Hosts, &other.Hosts
	hostDiffers := func(h wire.Host) bool {
		earlier, _ := other.host(h.Name)
		return !same(*ownMachine(h), *ownMachine(earlier))
	}
	sharesSame := slices.EqualFunc(sharedMachines(a), sharedMachines(b), func(x, y *wire.Machine) bool { return same(*x, *y) })
	return sharesSame && !slices.ContainsFunc(a.Hosts, hostDiffers)
}

// sharedMachines returns the settings for all hosts, and those for each role.
func sharedMachines(h *wire.Hosts) []*wire.Machine {
	return []*wire.Machine{&h.Machine, &h.Roles.ControlPlane.Machine, &h.Roles.Worker.Machine, &h.Roles.Etcd, &h.Roles.LoadBalancer}
}

// editMachines changes the settings for all hosts, for each role, and for each host.
func (r *Record) editMachines(edit func(*wire.Machine)) {
	for _, m := range sharedMachines(&r.Hosts) {
		edit(m)
	}
	for _, h := range r.Hosts.Hosts {
		edit(ownMachine(h))
	}
}

// ownMachine returns the settings of a host's own entry.
func ownMachine(h wire.Host) *wire.Machine {
	return &cmp.Or(h.HostSettings, &wire.HostSettings{}).Machine
}

// registersHostsAs reports whether the hosts that both records list have the same nodeRegistration.
func (r *Record) registersHostsAs(other *Record) bool {
	return !slices.ContainsFunc(r.Hosts.Hosts, func(h wire.Host) bool {
		earlier, isListed := other.host(h.Name)
		return isListed && !sameJSON(h.Node, earlier.Node)
	})
}

func (r *Record) host(name string) (wire.Host, bool) {
	i := slices.IndexFunc(r.Hosts.Hosts, func(h wire.Host) bool { return h.Name == name })
	if i < 0 {
		return wire.Host{}, false
	}
	return r.Hosts.Hosts[i], true
}

func sameJSON[T any](a, b T) bool {
	x, _ := json.Marshal(a) // both were read from JSON
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}

// WithoutUnproven takes the edits of an apply that has not succeeded out of a record, and names their fields. The
// hosts may have either value, so what can be kept is kept. The other fields get their last proven values.
func (r *Record) WithoutUnproven() (names []string) {
	if r.Before == nil {
		return nil
	}
	names = r.differences(r.Before)
	h, before := &r.Hosts, &r.Before.Hosts
	for _, name := range names {
		switch name {
		case nodeinfo.PartProxy:
			h.Proxy = nil
		case nodeinfo.PartRegistries:
			h.Registries = nil
		case nodeinfo.PartSysctls:
			r.editMachines(func(m *wire.Machine) { m.Sysctls = nil })
		case nodeinfo.PartModules:
			r.editMachines(func(m *wire.Machine) { m.Modules = nil })
		case KeepSnapshots:
			h.Snapshots = nil
		case nodeinfo.PartKubelet:
			r.Registrations = r.Before.Registrations
			for i, host := range h.Hosts {
				if earlier, isListed := r.Before.host(host.Name); isListed {
					h.Hosts[i].Node = earlier.Node
				}
			}
		case "software":
			h.Software = before.Software
		case "charts":
			h.Charts, h.PodNetwork, h.CloudProvider = before.Charts, before.PodNetwork, before.CloudProvider
		}
		if slices.Contains(Keepable(), name) && !slices.Contains(h.Keep, name) {
			h.Keep = append(h.Keep, name)
		}
	}
	return names
}
