package advice

import (
	"maps"
	"slices"
	"strings"
)

// RunAgain is what follows the return of a host for which a command has been refused.
const RunAgain = "run the same command again"

// Silence words all advice about hosts that do not answer. It has those that must not return with their data, because
// they would serve it again; any other may. The zero value knows of none.
type Silence map[string]Replaced

// Replaced is a host that the cluster has gone on without.
type Replaced struct {
	// Why is a sentence with its name.
	Why string
	// Unless names a case that the records cannot rule out, and in which it may return; "" if there is none.
	Unless string
}

// StaysOff reports whether a host must not return with its data.
func (s Silence) StaysOff(host string) bool { return s[host].Why != "" }

// MayReturn returns the hosts that need not stay off.
func (s Silence) MayReturn(hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), s.StaysOff)
}

// Fixes returns what to do about some hosts. Then is what follows their return, and may be "".
func (s Silence) Fixes(hosts []string, then string) (fixes []string) {
	if wanted := s.MayReturn(hosts); len(wanted) > 0 {
		fix := "bring " + strings.Join(wanted, ", ") + " back"
		if then != "" {
			fix += ", and " + then
		}
		fixes = append(fixes, fix)
	}
	for _, host := range hosts {
		switch r := s[host]; {
		case r.Unless != "":
			fixes = append(fixes, r.Why+"; unless "+r.Unless+", keep it off, or reinstall it")
		case r.Why != "":
			fixes = append(fixes, r.Why+"; keep it off, or reinstall it")
		}
	}
	return fixes
}

// OneOf is Fixes where any one of the hosts would do.
func (s Silence) OneOf(hosts []string) []string {
	if slices.ContainsFunc(hosts, s.StaysOff) {
		return s.Fixes(hosts, "")
	}
	return []string{"bring one back"}
}

// BeforeLoss returns the words before a command that names hosts in --lost, "" for none.
func (s Silence) BeforeLoss(hosts []string) string {
	wanted := s.MayReturn(hosts)
	switch {
	case len(hosts) == 0:
		return ""
	case len(wanted) == 0:
		return "keep " + strings.Join(hosts, ", ") + " off and run"
	case len(wanted) == len(hosts):
		return s.Fixes(wanted, "")[0] + " and look again, or keep that off and run"
	}
	return s.Fixes(wanted, "")[0] + " and look again, or keep " + strings.Join(hosts, ", ") + " off and run"
}

// GiveUp returns how the cluster goes on without a host. Those that stay off go together, because the lock would
// wait for the others.
func (s Silence) GiveUp(host string) string {
	if !s.StaysOff(host) {
		return "if it is gone for good, " + GiveUp(host)
	}
	all := strings.Join(slices.Sorted(maps.Keys(s)), ",")
	return "to go on without " + all + ", " + GiveUp(all)
}
