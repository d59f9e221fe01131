// Package etcdupgrade applies etcd's rules for upgrades: all members get a late patch release
// before any gets the next minor version, and none skips a minor version or goes back one.
package etcdupgrade

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
)

// Command takes the member of a control plane one step further.
const Command = "hactl upgrade etcd"

// Goal returns the tag that an upgrade to a release aims at. That is kubeadm's, unless the next
// release needs a later one first: taking it now saves a round of restarts then.
func Goal(r release.Release) string {
	next, _ := r.Next()
	if minor, ok := release.Etcd(next.Etcd).Record(); ok && release.Older(r.Etcd, minor.Requires) {
		return minor.Step
	}
	return r.Etcd
}

// Minors returns by how many minor versions to is ahead of from; 0 unless both are versions.
func Minors(from, to string) int {
	a, errFrom := version.ParseGeneric(from)
	b, errTo := version.ParseGeneric(to)
	if errFrom != nil || errTo != nil {
		return 0
	}
	return int(b.Minor()) - int(a.Minor()) + 100*(int(b.Major())-int(a.Major()))
}

// following returns the minor version after that of a tag.
func following(tag string) (release.EtcdMinor, bool) {
	for _, m := range release.EtcdMinors() {
		if Minors(tag, m.Minor) == 1 {
			return m, true
		}
	}
	return release.EtcdMinor{}, false
}

// Next returns the tag that a member gets on its way to goal: its own if it has arrived, or has
// to wait for the other members, whose versions are given.
func Next(own, goal string, members []string) string {
	minor, known := following(own)
	unprepared := func(v string) bool { return release.Older(v, minor.Requires) }
	switch {
	case !release.Older(own, goal):
		return own
	case Minors(own, goal) == 0:
		return goal
	case unprepared(own):
		return minor.Step
	case !known, slices.ContainsFunc(members, unprepared):
		return own
	case Minors(own, goal) == 1:
		return goal
	}
	later, _ := following(minor.Minor)
	return later.Step
}

// Fixed returns the newest patch release of a member's next tag, unless the member would stay at a
// release without a known flaw.
func Fixed(own, next string) string {
	if next == own && release.EtcdServer.Flaw(own) == "" {
		return own
	}
	return release.Etcd(next).NewestTag()
}

// RestartsFreely reports whether one of so many healthy stacked members can restart along with its
// API server, and take no other API server down.
func RestartsFreely(members int) bool { return members != 2 }

// Versions returns those of the members that answer.
func Versions(r etcd.Report) []string {
	var list []string
	for _, m := range r.Members {
		if m.Err == nil {
			list = append(list, m.Version)
		}
	}
	return list
}

// Judge returns a *faults.Fault if a member must not go from one version to another.
func Judge(from, to string, r etcd.Report) error {
	if Minors(from, to) == 0 {
		return nil
	}
	refuse := func(why string, fixes ...string) error {
		return faults.CodePreflight.Fault(fmt.Sprintf("etcd cannot go from %s to %s", from, to), errors.New(why), fixes...)
	}
	const unpin = "if the configuration sets etcd.local.imageTag, remove it"
	stepwise := "then run on each control plane, until nothing remains: " + Command
	switch minors := Minors(from, to); {
	case minors < 0:
		return refuse("an earlier minor version refuses the data", unpin)
	case minors > 1:
		return refuse("it goes one minor version at a time", unpin, stepwise)
	}
	minor, _ := release.Etcd(to).Record()
	var old []string
	for _, m := range r.Members {
		switch {
		case m.Err != nil, m.Learner, len(m.Alarms) > 0:
			return refuse("member "+m.Title()+" is not a healthy voting member",
				"see what is wrong: hactl status", "or leave etcd for later: --etcd-upgrade=false")
		case release.Older(m.Version, minor.Requires), Minors(m.Version, to) > 1:
			old = append(old, m.Title()+" has "+textfile.Foreign(m.Version))
		}
	}
	if len(old) > 0 {
		return refuse("all members need "+cmp.Or(minor.Requires, from)+" first, and "+strings.Join(old, ", "), unpin, stepwise)
	}
	return nil
}

// JudgeSpread returns a *faults.Fault if members are more than one minor version apart.
func JudgeSpread(r etcd.Report) error {
	for _, old := range r.Members {
		for _, m := range r.Members {
			if Minors(old.Version, m.Version) > 1 {
				return faults.CodePreflight.Fault("the versions of etcd's members are too far apart",
					fmt.Errorf("%s has %s, and %s has %s", old.Title(), textfile.Foreign(old.Version), m.Title(), textfile.Foreign(m.Version)),
					"on "+old.Title()+": "+Command)
			}
		}
	}
	return nil
}
