package spec

import (
	"bytes"
	"cmp"
	"encoding/json"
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
	if proven := cmp.Or(old.Before, old); unproven && len(r.editedParts(proven)) > 0 {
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

// editedParts returns the parts in which a record differs from an earlier one.
func (r *Record) editedParts(earlier *Record) []part {
	return slices.DeleteFunc(parts(), func(p part) bool { return p.same == nil || p.same(r, earlier) })
}

// registersAs reports whether two records have the same nodeRegistration for each role, and for the hosts
// that both list.
func (r *Record) registersAs(other *Record) bool {
	hostDiffers := func(h wire.Host) bool {
		earlier, isListed := other.host(h.Name)
		return isListed && !sameJSON(h.Node, earlier.Node)
	}
	return sameJSON(r.Registrations, other.Registrations) && !slices.ContainsFunc(r.Hosts.Hosts, hostDiffers)
}

func (r *Record) restoreRegistrations() {
	r.Registrations = r.Before.Registrations
	for i, host := range r.Hosts.Hosts {
		if earlier, isListed := r.Before.host(host.Name); isListed {
			r.Hosts.Hosts[i].Node = earlier.Node
		}
	}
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
	edited := r.editedParts(r.Before)
	slices.SortFunc(edited, func(a, b part) int { return cmp.Compare(a.name, b.name) })
	for _, p := range edited {
		names = append(names, p.name)
		p.dropEdit(r)
		if p.keepable && !slices.Contains(r.Hosts.Keep, p.name) {
			r.Hosts.Keep = append(r.Hosts.Keep, p.name)
		}
	}
	return names
}
