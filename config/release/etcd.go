package release

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
)

// EtcdMinor is one minor version of etcd, with what an upgrade to it requires (etcd's
// upgrade guides).
type EtcdMinor struct {
	Minor string // "3.6"
	// Requires is the release that every member must have reached before the upgrade.
	// Step is the image tag for members that have not, where hactl cannot take the newest patch release.
	Requires, Step string
	// RaftSnapshot means that it panics on the log entries that a member two minor
	// versions back wrote at its start. Each member needs a raft snapshot after them.
	RaftSnapshot bool
}

var etcdMinors = []EtcdMinor{
	{Minor: "3.5"},
	{Minor: "3.6", Requires: "3.5.32", Step: "3.5.32-0"},
	{Minor: "3.7", Requires: "3.6.11", Step: "3.6.16-0", RaftSnapshot: true},
}

// EtcdMinors returns the minor versions of etcd that hactl installs, oldest first.
func EtcdMinors() []EtcdMinor { return slices.Clone(etcdMinors) }

// Etcd is a version of etcd or the tag of its image: "3.5.12", "v3.5.12" or "3.5.12-0".
// Any other text has the abilities of the newest etcd.
type Etcd string

// Minor returns "3.5", or "" if e is not a version.
func (e Etcd) Minor() string { return minor(parse(string(e))) }

// Record returns e's minor version, if hactl knows it.
func (e Etcd) Record() (EtcdMinor, bool) {
	for _, m := range etcdMinors {
		if m.Minor == e.Minor() {
			return m, true
		}
	}
	return EtcdMinor{}, false
}

func (e Etcd) since(first string) bool { return !Older(string(e), first) }

// HasLivez reports whether it serves /livez and /readyz.
func (e Etcd) HasLivez() bool { return e.since("3.5.11") }

// HasGates reports whether it has --feature-gates.
func (e Etcd) HasGates() bool { return e.since("3.6.0") }

// HasExperimentalFlags reports whether it still accepts the flags --experimental-*.
func (e Etcd) HasExperimentalFlags() bool { return !e.since("3.7.0") }

// Flags returns those of kubeadm's flags whose names depend on etcd's version.
func (e Etcd) Flags() map[string]string {
	if e.HasGates() {
		return map[string]string{"feature-gates": "InitialCorruptCheck=true", "watch-progress-notify-interval": "5s"}
	}
	return map[string]string{"experimental-initial-corrupt-check": "true", "experimental-watch-progress-notify-interval": "5s"}
}

// Advisory describes a published weakness of this release and names the first release
// without it. Both are "" if hactl knows of none.
func (e Etcd) Advisory() (weakness, fixedIn string) {
	if weakness = EtcdServer.Flaw(string(e)); weakness == "" {
		return "", ""
	}
	return weakness, EtcdServer.Line(string(e)).Fixed
}

// NewestTag returns the tag of the newest patch release of e's minor version, or e if hactl knows of no later one.
func (e Etcd) NewestTag() string {
	if newest := EtcdServer.Line(string(e)).Newest; Older(string(e), newest) {
		return newest + "-0"
	}
	return string(e)
}

// PatchTags returns the tags of the releases that can stand in for e, newest first. They have its minor version, whose
// data and protocol they share, and are not older than any that kubeadm installs.
func (e Etcd) PatchTags() (tags []string) {
	first := slices.IndexFunc(table, func(r Release) bool { return Etcd(r.Etcd).Minor() == e.Minor() })
	if first < 0 {
		return nil
	}
	for patch := parse(table[first].Etcd).Patch(); patch <= parse(e.NewestTag()).Patch(); patch++ {
		tags = append(tags, fmt.Sprintf("%s.%d-0", e.Minor(), patch))
	}
	slices.Reverse(tags)
	return tags
}

// Successor returns the release that a cluster with a version of Kubernetes gets unless it names e, if that is a
// later one; otherwise "".
func (e Etcd) Successor(kubernetes string) string {
	if usual := EtcdServer.Line(Nearest(kubernetes).Etcd).Newest; Older(string(e), usual) {
		return usual
	}
	return ""
}

var etcdRelease = regexp.MustCompile(`^v?(\d\.\d{1,2}\.\d{1,3})(-\d{1,2})?$`)

// ParseEtcd returns the version in a name such as v3.7.3 or 3.7.3-0, and the tag of its image.
func ParseEtcd(name string) (version, tag string, err error) {
	parts := etcdRelease.FindStringSubmatch(name)
	if _, known := Etcd(name).Record(); parts == nil || !known {
		minors := EtcdMinors()
		return "", "", fmt.Errorf("%.40q is not a release of etcd %s to %s, such as %s",
			name, minors[0].Minor, minors[len(minors)-1].Minor, EtcdServer.Line(Newest().Etcd).Newest)
	}
	return parts[1], parts[1] + cmp.Or(parts[2], "-0"), nil
}
