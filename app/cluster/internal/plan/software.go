package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/podnetwork"
	"github.com/hactl/hactl/phases/prepare"
	"github.com/hactl/hactl/phases/shared/report"
)

// outdated returns the file's versions of the software that hactl has installed in another one. After
// an interrupted update, which is rolled back first, that may be all of them.
func (b *builder) outdated(h spec.Host) nodeinfo.Versions {
	f, due := b.Facts(h), nodeinfo.Versions{}
	for name, want := range b.Spec.Versions.OfHosts() {
		if p, has := f.Software[name]; has && !p.Foreign && h.Role.IsNode() && (p.Version != want || f.Files[nodeinfo.UpdateFile] != "") {
			due[name] = want
		}
	}
	return due
}

func (b *builder) updateHost(h spec.Host, due nodeinfo.Versions) step.Step {
	s := hactl(h, "node", "update").does(step.RestartsServices, step.NeedsRelease).With(due.Entries()...).With(b.Spec.SourceFlags()...)
	for _, name := range slices.Sorted(maps.Keys(due)) {
		s = s.Also(step.VersionOf(name, due[name]))
	}
	return s
}

// updateNode returns the task that updates a node in service. Another minor version needs a drain.
func (b *builder) updateNode(h spec.Host, due nodeinfo.Versions) step.Task {
	f, s := b.Facts(h), b.updateHost(h, due)
	needsDrain := false
	for name, want := range due {
		needsDrain = needsDrain || prepare.NeedsDrain(name, f.Software[name].Version, want)
	}
	t, undo := task(h, b.whyUpdate(h, due), s), []step.Step{b.rollBack(h)}
	switch {
	case len(b.Nodes) == 1: // pods have nowhere to go
		t.Steps = []step.Step{s.With("--skip-drain")}
	case f.Files[nodeinfo.UpdateFile] != "": // the node first rolls back, without which its pods may never end
		t.Steps = []step.Step{b.evicting(s, h)}
		if b.hasDrainChecks(h) && !b.isDrained(h) { // nor may its checks pass before that
			t.Steps = slices.Insert(t.Steps, 0, b.rollBack(h))
		}
	case needsDrain:
		resume := hactl(h, "node", "resume").does(step.Resumes)
		t, undo = b.drained(h, t.Reason, s.With("--skip-drain"), resume), append(undo, resume)
	}
	t.Undo = undo
	return t
}

// rollBack returns the step that brings back a node's previous binaries. It drains the node if they have
// another minor version.
func (b *builder) rollBack(h spec.Host) step.Step {
	s := hactl(h, "node", "update", "--rollback").does(step.RestartsServices)
	if len(b.Nodes) == 1 {
		return s.With("--skip-drain")
	}
	return s.Also(step.MayEvictPods)
}

// updateSoftware tries new versions on one node, a worker if there is one, before any other gets them.
func (b *builder) updateSoftware() {
	var list []step.Task
	for _, h := range where(b.joined(spec.Worker, spec.ControlPlane), func(h spec.Host) bool { return !h.Absent && b.Facts(h).Joined() }) {
		if due := b.outdated(h); len(due) > 0 {
			list = append(list, b.updateNode(h, due))
		} else if b.Facts(h).Files[nodeinfo.UpdateFile] != "" {
			list = append(list, task(h, "an update was interrupted", b.rollBack(h)))
		}
	}
	b.skipForeignSoftware()
	if len(list) > 0 && !b.blocked("the update of the hosts' software") {
		list[0].Canary = true
		b.add(step.Stage{Name: "update", Pace: step.Rolling}, list...)
	}
}

func (b *builder) whyUpdate(h spec.Host, due nodeinfo.Versions) string {
	var has []string
	drains := ""
	for _, name := range slices.Sorted(maps.Keys(due)) {
		from := b.Facts(h).Software[name].Version
		has = append(has, name+" "+cmp.Or(phases.Foreign(from), "that does not run"))
		if len(b.Nodes) > 1 && prepare.NeedsDrain(name, from, due[name]) {
			drains = ", and is drained for another minor version"
		}
	}
	return "it has " + strings.Join(has, ", ") + drains
}

func (b *builder) skipForeignSoftware() {
	versions := b.Spec.Versions.OfHosts()
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		others := where(b.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
			p, has := b.Facts(h).Software[name]
			return p.Foreign && p.Version != versions[name] || !has && b.Facts(h).Joined()
		})
		if len(others) > 0 {
			b.skip(report.Names(names(others), report.Most)+" cannot get "+name+" "+versions[name], "hactl replaces only what it has installed",
				"update it there as it was installed, or remove the version from software")
		}
	}
}

func (b *builder) updateFlannel() {
	c := b.State.Cluster
	have, want := podnetwork.VersionOf(c.Flannel), b.Spec.Versions[nodeinfo.Flannel]
	keepsVersion := want == "" || have == want && !c.FlannelUpdating
	switch {
	case c.Flannel == "":
	case !keepsVersion:
		s := b.flannelUpdate(want).Also(step.NeedsRelease, step.VersionOf(nodeinfo.Flannel, want))
		if c.FlannelUnguarded {
			s = s.Changing(closesPort)
		}
		b.add(step.Stage{Name: "update flannel", Pace: step.Serial}, task(b.lead, "the cluster has flannel "+phases.Foreign(have), s))
	case c.FlannelUnguarded:
		b.guardFlannel(have)
	}
}

func (b *builder) flannelUpdate(version string) step.Step {
	return hactl(b.lead, "node", "update", nodeinfo.Flannel+"="+version, "--max-unavailable", fmt.Sprint(b.Spec.MaxUnavailable)).
		does(step.AffectsNetwork)
}
