package spec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// The entries of keep, besides the parts of a host's settings.
const (
	KeepMarks     = "labels-and-taints"
	KeepSnapshots = "snapshots"
)

// Keepable returns all that apply removes when it is no longer in the file.
func Keepable() []string { return append(nodeinfo.KeptParts(), KeepMarks, KeepSnapshots) }

// Keeps reports whether one of these stays as it is on the hosts.
func (s *Spec) Keeps(part string) bool { return slices.Contains(s.Kept, part) }

func (l *loader) readKeep(parts []string) []string {
	for i, part := range limited(l, "keep", parts) {
		if !slices.Contains(Keepable(), part) {
			l.problem(fmt.Sprintf("keep[%d]", i), "use "+strings.Join(Keepable(), ", "), "%.80q cannot be kept", part)
		}
	}
	return sortedSet(parts)
}

// sets reports whether the file says anything of a part.
func (l *loader) sets(part string) bool {
	return slices.ContainsFunc(l.Hosts, func(h Host) bool {
		s, m := l.Settings(h), l.Marks(h)
		return map[string]bool{
			nodeinfo.PartProxy: s.Proxy != nil, nodeinfo.PartModules: len(s.Modules) > 0, nodeinfo.PartSysctls: len(s.Sysctls) > 0,
			nodeinfo.PartRegistries: len(s.Registries) > 0, nodeinfo.PartKubelet: len(s.KubeletFlags) > 0,
			KeepMarks: len(m.Lasting)+len(m.Initial) > 0 || m.Decides, KeepSnapshots: l.Snapshots != nil,
		}[part]
	})
}
