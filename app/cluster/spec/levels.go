package spec

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// machineField is a field of wire.Machine. The file can have it at three levels: for all hosts, for a role,
// and for one host.
type machineField struct {
	// removed says that apply removes an entry from the hosts when it is no longer in the file.
	removed bool
	entries func(wire.Machine) int
	equal   func(a, b wire.Machine) bool
	assign  func(to *wire.Machine, from wire.Machine)
	// check validates the field at a path of the file.
	check func(l *loader, at string, role Role, m wire.Machine)
	// merge adds one level to those before it.
	merge func(to *nodeinfo.Settings, m wire.Machine)
}

// machinePart returns the row of a field, whose functions cover all three levels.
func machinePart(name string, f machineField) part {
	return part{
		name: name, keepable: f.removed, configured: true, unexported: true,
		isSet: f.isSet, same: f.same, dropEdit: f.dropEdit, field: &f,
	}
}

// machineParts returns the rows that machinePart has made.
func machineParts() []part {
	return slices.DeleteFunc(parts(), func(p part) bool { return p.field == nil })
}

// levelsOf returns the settings of all hosts, then those of a host's role, then its own.
func (s *Spec) levelsOf(h Host) []wire.Machine {
	return []wire.Machine{s.all, s.roles[h.Role].Machine, h.own.Machine}
}

func (f machineField) isSet(s *Spec, h Host) bool {
	return slices.ContainsFunc(s.levelsOf(h), func(m wire.Machine) bool { return f.entries(m) > 0 })
}

func (f machineField) same(r, other *Record) bool {
	return !slices.ContainsFunc(r.levelsBeside(other), func(l level) bool { return !f.equal(*l.own, l.other) })
}

// dropEdit clears a field that keep accepts, and gives any other its last proven values.
func (f machineField) dropEdit(r *Record) {
	for i, h := range r.Hosts.Hosts {
		if earlier, _ := r.Before.host(h.Name); h.HostSettings == nil && earlier.HostSettings != nil {
			r.Hosts.Hosts[i].HostSettings = &wire.HostSettings{}
		}
	}
	for _, l := range r.levelsBeside(r.Before) {
		if f.removed {
			f.assign(l.own, wire.Machine{})
		} else {
			f.assign(l.own, l.other)
		}
	}
}

// level is one place for settings in a record, with what another record has there.
type level struct {
	own   *wire.Machine
	other wire.Machine
}

// levelsBeside returns the level of all hosts, of each role, and of each host of this record.
func (r *Record) levelsBeside(other *Record) []level {
	a, b := &r.Hosts, &other.Hosts
	levels := []level{
		{&a.Machine, b.Machine},
		{&a.Roles.ControlPlane.Machine, b.Roles.ControlPlane.Machine},
		{&a.Roles.Worker.Machine, b.Roles.Worker.Machine},
		{&a.Roles.Etcd, b.Roles.Etcd},
		{&a.Roles.LoadBalancer, b.Roles.LoadBalancer},
	}
	for _, h := range a.Hosts {
		namesake, _ := other.host(h.Name)
		levels = append(levels, level{ownMachine(h), *ownMachine(namesake)})
	}
	return levels
}

// ownMachine returns the settings of a host's own entry.
func ownMachine(h wire.Host) *wire.Machine {
	return &cmp.Or(h.HostSettings, &wire.HostSettings{}).Machine
}
