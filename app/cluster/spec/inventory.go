package spec

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app/cluster/manifest"
)

// Inventory names what files have had hactl install, except what they hand over. An item stays in the record after it
// has left the file, until an apply has said so.
type Inventory struct {
	Objects  []InstalledObject  `json:"objects,omitempty"`
	Releases []InstalledRelease `json:"releases,omitempty"`
	// Unitemized are the paths of manifests whose objects no record names.
	Unitemized []string `json:"unitemizedManifests,omitempty"`
}

// InstalledObject is an object, and the path of the entry of manifests that has had it.
type InstalledObject struct {
	manifest.Ref
	From string `json:"from"`
}

// InstalledRelease is the release of a chart.
type InstalledRelease struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// IsNetwork says that it has been one of the charts of the pod network.
	IsNetwork bool `json:"podNetwork,omitempty"`
}

// Key returns NAMESPACE/NAME.
func (r InstalledRelease) Key() string { return r.Namespace + "/" + r.Name }

// IsEmpty reports whether the inventory has no item.
func (v Inventory) IsEmpty() bool { return len(v.Objects)+len(v.Releases)+len(v.Unitemized) == 0 }

// With returns the items of both inventories, each once and in a fixed order.
func (v Inventory) With(other Inventory) Inventory {
	return Inventory{
		Objects: sortedBy(slices.Concat(v.Objects, other.Objects), func(o InstalledObject) string {
			return strings.Join([]string{o.Kind, o.Namespace, o.Name, o.Identity().APIVersion}, " ")
		}),
		Releases:   sortedBy(slices.Concat(v.Releases, other.Releases), InstalledRelease.Key),
		Unitemized: union(v.Unitemized, other.Unitemized),
	}
}

// sortedBy keeps the first of the items with the same key.
func sortedBy[T any](list []T, key func(T) string) []T {
	slices.SortStableFunc(list, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	return slices.CompactFunc(list, func(a, b T) bool { return key(a) == key(b) })
}

// Without returns the items that another inventory lacks.
func (v Inventory) Without(other Inventory) Inventory {
	objects := map[manifest.Ref]bool{}
	for _, o := range other.Objects {
		objects[o.Identity()] = true
	}
	return Inventory{
		Objects: except(v.Objects, func(o InstalledObject) bool { return objects[o.Identity()] }),
		Releases: except(v.Releases, func(r InstalledRelease) bool {
			return slices.ContainsFunc(other.Releases, func(same InstalledRelease) bool { return same.Key() == r.Key() })
		}),
		Unitemized: except(v.Unitemized, func(path string) bool { return slices.Contains(other.Unitemized, path) }),
	}
}

func except[T any](list []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), drop)
}

// Inventory returns the record's. Without one, the entries of its file tell the releases and the paths.
func (r *Record) Inventory() (v Inventory) {
	if r.Installed != nil {
		return *r.Installed
	}
	v.Unitemized = r.Omitted.Manifests
	for _, c := range slices.Concat(r.Hosts.Charts, r.Omitted.Charts) {
		v.Unitemized = slices.Concat(v.Unitemized, c.Manifests)
		if !c.HandOver {
			isNetwork := c.Name == cmp.Or(r.Hosts.PodNetwork, r.Omitted.PodNetwork)
			v.Releases = append(v.Releases, InstalledRelease{Namespace: c.Namespace, Name: c.Name, IsNetwork: isNetwork})
		}
	}
	return v
}

// inventories returns the items that the file keeps up, and the items for which hactl does not answer: those that
// are handed over, and the namespaces that only have to exist.
func (s *Spec) inventories() (own, others Inventory) {
	for i, c := range s.Charts {
		isNetwork := i == s.NetworkCharts-1 || i < s.NetworkCharts && c.Name != s.CloudProvider
		r := InstalledRelease{Namespace: c.Namespace, Name: c.Name, IsNetwork: isNetwork}
		if c.HandOver {
			others.Releases = append(others.Releases, r)
		} else {
			own.Releases = append(own.Releases, r)
		}
	}
	for _, m := range s.AllManifests() {
		others.Unitemized = append(others.Unitemized, m.From)
		for _, o := range m.Objects {
			item := InstalledObject{Ref: o.Ref(), From: m.From}
			if m.HandOver || o.Hash == "" {
				others.Objects = append(others.Objects, item)
			} else {
				own.Objects = append(own.Objects, item)
			}
		}
	}
	return own, others
}

// unlisted returns the recorded items that the file neither has nor hands over.
func (s *Spec) unlisted(recorded Inventory) Inventory {
	own, others := s.inventories()
	rest := recorded.Without(own).Without(others)
	isKeptUp := map[string]bool{} // by path
	for _, m := range s.AllManifests() {
		isKeptUp[m.From] = isKeptUp[m.From] || !m.HandOver
	}
	rest.Objects = except(rest.Objects, func(o InstalledObject) bool {
		keptUp, isListed := isKeptUp[o.From]
		return isListed && !keptUp
	})
	return rest
}

// Dropped returns the recorded items that have left the file. An imported file still has what its comment names,
// and a manifest that cannot be parsed may have any object.
func (s *Spec) Dropped(recorded Inventory) Inventory {
	rest := s.unlisted(recorded)
	if slices.ContainsFunc(s.AllManifests(), func(m *Manifest) bool { return m.isMalformed }) {
		rest.Objects = nil
	}
	return Inventory{
		Objects:    except(rest.Objects, func(o InstalledObject) bool { return s.notImported[o.From] }),
		Releases:   except(rest.Releases, func(r InstalledRelease) bool { return s.notImported[r.Name] }),
		Unitemized: except(rest.Unitemized, func(path string) bool { return s.notImported[path] }),
	}
}

// NotImported begins the comment in which an imported file has the entries that it could not bring back.
const NotImported = "Not imported: "

// commentedValue matches a comment with the path of a manifest or the name of a chart.
var commentedValue = regexp.MustCompile(`^\s*#\s*(?:(?:- +)?name:|-) +(.+)`)

// readNotImported returns the paths and names in that comment. It goes line by line, because users bring the entries
// back one at a time.
func readNotImported(file []byte) map[string]bool {
	values := map[string]bool{}
	_, comment, _ := strings.Cut(string(file), "# "+NotImported)
	for line := range strings.Lines(comment) {
		if strings.HasPrefix(line, "---") {
			break
		}
		var value string
		if match := commentedValue.FindStringSubmatch(line); match != nil && yaml.Unmarshal([]byte(match[1]), &value) == nil {
			values[value] = true
		}
	}
	return values
}
