package plan

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// etcdVersions returns the versions of the etcd hosts after the stages so far, by name.
func (u *upgrader) etcdVersions() map[string]string {
	versions := map[string]string{}
	fresh := *u.State.Cluster.Config
	u.matchEtcdMembers(&fresh)
	for _, h := range u.Present(spec.Etcd) {
		if m := u.EtcdMember(h); m != nil && release.Etcd(m.Version).Minor() != "" {
			versions[h.Name] = m.Version
		} else if !u.votes(h) {
			versions[h.Name], _, _ = strings.Cut(fresh.NewestEtcdTag(), "-")
		}
	}
	return versions
}

// upgradeEtcdHosts gives the etcd hosts the etcd of a version of Kubernetes, if they lack its minor
// version or are too old for it. It comes before the API servers, as with stacked etcd.
func (u *upgrader) upgradeEtcdHosts(version string) {
	r := release.Nearest(version)
	goal, behind := etcdupgrade.Goal(r), false
	for _, v := range u.etcd {
		behind = behind || etcdupgrade.Minors(v, r.Etcd) > 0 || release.Older(v, r.MinExternalEtcd)
		if etcdupgrade.Minors(goal, v) > 0 { // somebody has begun to go further
			goal = v
		}
	}
	if behind && u.Spec.EtcdVersion == "" && u.whyEtcdStays() == "" {
		u.takeEtcdHosts(strings.TrimSuffix(goal, "-0"), version)
	}
}

// whyEtcdStays says why this run cannot replace the program of the etcd hosts, "" if it can.
func (u *upgrader) whyEtcdStays() string {
	switch {
	case u.hasPackagedEtcd():
		return "a package has installed it"
	case u.Spec.FromBundle:
		return "a bundle has etcd only for new hosts and for fixes"
	}
	return ""
}

func (u *upgrader) hasPackagedEtcd() bool {
	return slices.ContainsFunc(u.Present(spec.Etcd), func(h spec.Host) bool { return u.Facts(h).Etcd.Packaged })
}

// followNamedEtcd gives the etcd hosts the version that the file names.
func (u *upgrader) followNamedEtcd() {
	goal := u.Spec.EtcdVersion
	others := where(slices.Collect(maps.Values(u.etcd)), func(v string) bool { return release.Compare(v, goal) != 0 })
	if goal == "" || len(others) == 0 {
		return
	}
	newest := slices.MaxFunc(others, release.Compare)
	what := "software.etcd is " + goal + ", and a member runs " + textfile.Foreign(newest)
	switch why := u.whyEtcdStays(); {
	case etcdupgrade.Minors(goal, newest) > 0:
		u.fail(faults.CodeUnsafe.Fault(what, errors.New("etcd cannot go back a minor version"), "name the version that runs"))
	case why != "":
		u.skip("the etcd hosts keep their version", why, "run for each in turn: "+advice.On(advice.SomeHost, "hactl etcd upgrade "+goal))
	default:
		u.takeEtcdHosts(goal, "software.etcd")
	}
}

// takeEtcdHosts adds a stage for each step on the way to a version of etcd.
func (u *upgrader) takeEtcdHosts(goal, cause string) {
	hosts := u.Present(spec.Etcd)
	if u.blocked("the upgrade of etcd") {
		return
	}
	if len(u.etcd) < len(hosts) {
		u.fail(faults.CodePreflight.Fault(cause+" calls for an upgrade of etcd, and not all of its members answer", nil, "see what is wrong: hactl cluster status"))
		return
	}
	for {
		var round []step.Task
		var to string
		for _, h := range hosts {
			from := u.etcd[h.Name]
			next, _, _ := strings.Cut(etcdupgrade.Next(from, goal, slices.Collect(maps.Values(u.etcd))), "-")
			if u.Spec.EtcdVersion != "" && release.Older(goal, from) {
				next = goal
			}
			if next == from || to != "" && next != to {
				continue
			}
			s := u.upgradeMember(h, u.preferredEtcd(next))
			if u.preferredEtcd(next) != next {
				s = s.With("--fallback", next)
			}
			if u.options.NoSnapshot || len(round) > 0 {
				s = s.With("--no-snapshot")
			}
			round = append(round, task(h, "it runs etcd "+from, s))
			to, u.etcd[h.Name] = next, next
		}
		if len(round) == 0 {
			return
		}
		u.add(step.Stage{Name: "etcd " + u.preferredEtcd(to), Pace: step.Serial}, round...)
	}
}

// preferredEtcd returns the newest patch release of a step, unless the rule for defaults leaves the step alone.
func (u *upgrader) preferredEtcd(version string) string {
	if u.Spec.EtcdVersion != "" || !u.gets(defaults.FixedPatches) {
		return version
	}
	return strings.TrimSuffix(release.Etcd(version).NewestTag(), "-0")
}

func (u *upgrader) upgradeMember(h spec.Host, version string) step.Step {
	s := hactl(h, "etcd", "upgrade", version).does(step.PausesMember, step.VersionOf(step.ProgramEtcd, version))
	return s.With(u.Spec.SourceFlags()...)
}

// noteEtcdHosts names the etcd hosts that stay a minor version behind the file's release.
func (u *upgrader) noteEtcdHosts() {
	goal := release.EtcdServer.Line(release.Nearest(u.Spec.Cluster.Version).Etcd).Newest
	old := where(slices.Sorted(maps.Keys(u.etcd)), func(name string) bool { return etcdupgrade.Minors(u.etcd[name], goal) > 0 })
	if len(old) > 0 && u.Spec.EtcdVersion == "" {
		u.note("%s stay behind etcd %s, which comes with %s; to follow, run for each in turn: "+advice.On(advice.SomeHost, "hactl etcd upgrade %s"),
			report.Names(old, report.Most), release.Etcd(goal).Minor(), u.Spec.Cluster.Version, goal)
	}
}
