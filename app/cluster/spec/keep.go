package spec

import (
	"fmt"
	"slices"
	"strings"
)

// Keepable returns all that apply removes when it is no longer in the file.
func Keepable() []string { return partNames(func(p part) bool { return p.keepable }) }

// KeepableSettings returns the keepable parts that hactl node configure sets.
func KeepableSettings() []string {
	return partNames(func(p part) bool { return p.keepable && p.configured })
}

// Keeps reports whether one of these stays as it is on the hosts.
func (s *Spec) Keeps(part string) bool { return slices.Contains(s.Kept, part) }

func (l *loader) readKeep(names []string) []string {
	for i, part := range limited(l, "keep", names) {
		if !slices.Contains(Keepable(), part) {
			l.problem(fmt.Sprintf("keep[%d]", i), "use "+strings.Join(Keepable(), ", "), "%.80q cannot be kept", part)
		}
	}
	return sortedSet(names)
}

// sets reports whether the file says anything of a part that can be kept.
func (l *loader) sets(name string) bool {
	return slices.ContainsFunc(parts(), func(p part) bool {
		isSetFor := func(h Host) bool { return p.isSet(&l.Spec, h) }
		return p.name == name && p.keepable && slices.ContainsFunc(l.Hosts, isSetFor)
	})
}
