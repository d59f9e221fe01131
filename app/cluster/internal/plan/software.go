package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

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
	f, due := b.facts(h), nodeinfo.Versions{}
	for name, want := range b.spec.Versions.OfHosts() {
		if p, has := f.Software[name]; has && !p.Foreign && h.Role.IsNode() && (p.Version != want || f.Files[nodeinfo.UpdateFile] != "") {
			due[name] = want
		}
	}
	return due
}

func (b *builder) updateHost(h spec.Host, due nodeinfo.Versions) Step {
	step := hactl(h, slices.Concat([]string{"node", "update"}, due.Entries(), b.spec.SourceFlags())...)
	if len(b.nodes) == 1 { // pods have nowhere to go
		step.Command = append(step.Command, "--skip-drain")
		return step
	}
	return b.draining(step)
}

// updateSoftware tries new versions on one node, a worker if there is one, before any other gets them.
func (b *builder) updateSoftware() {
	var list []Task
	for _, h := range where(b.joined(spec.Worker, spec.ControlPlane), func(h spec.Host) bool { return !h.Absent && b.facts(h).Joined() }) {
		rollback := hactl(h, "node", "update", "--rollback")
		if due := b.outdated(h); len(due) > 0 {
			t := task(h, b.whyUpdate(h, due), b.updateHost(h, due))
			t.Undo = []Step{rollback}
			list = append(list, t)
		} else if b.facts(h).Files[nodeinfo.UpdateFile] != "" {
			list = append(list, task(h, "an update was interrupted", rollback))
		}
	}
	if b.skipForeignSoftware(); len(list) > 0 && !b.blocked("the update of the hosts' software") {
		list[0].Canary = true
		b.add(Stage{Name: "update", Pace: Rolling}, list...)
	}
}

func (b *builder) whyUpdate(h spec.Host, due nodeinfo.Versions) string {
	var has []string
	drains := ""
	for _, name := range slices.Sorted(maps.Keys(due)) {
		from := b.facts(h).Software[name].Version
		if has = append(has, name+" "+cmp.Or(phases.Foreign(from), "that does not run")); len(b.nodes) > 1 && prepare.NeedsDrain(name, from, due[name]) {
			drains = ", and is drained for another minor version"
		}
	}
	return "it has " + strings.Join(has, ", ") + drains
}

func (b *builder) skipForeignSoftware() {
	versions := b.spec.Versions.OfHosts()
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		others := where(b.present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
			p, has := b.facts(h).Software[name]
			return p.Foreign && p.Version != versions[name] || !has && b.facts(h).Joined()
		})
		if len(others) > 0 {
			b.skip(report.Names(names(others), report.Most)+" cannot get "+name+" "+versions[name], "hactl replaces only what it has installed",
				"update it there as it was installed, or remove the version from software")
		}
	}
}

func (b *builder) updateFlannel() {
	c := b.state.Cluster
	have, want := podnetwork.VersionOf(c.Flannel), b.spec.Versions[nodeinfo.Flannel]
	if c.Flannel == "" || want == "" || have == want && !c.FlannelUpdating {
		return
	}
	if unready := Unready(c.Status); len(unready) > 0 && !c.FlannelUpdating {
		b.skip("the update of flannel has to wait", unready[0], "bring these nodes back, or remove them")
		return
	}
	step := hactl(b.lead, "node", "update", nodeinfo.Flannel+"="+want, "--max-unavailable", fmt.Sprint(b.spec.MaxUnavailable))
	step.reach = allPods
	b.add(Stage{Name: "update flannel", Pace: Serial}, task(b.lead, "the cluster has flannel "+phases.Foreign(have), step))
}

// lowerSoftware calls lower for each program that a step of node update takes to an earlier version.
func (f *forecast) lowerSoftware(s Step, lower func(program, from, to string)) {
	for _, word := range s.Command[3:] {
		name, to, _ := strings.Cut(word, "=")
		from := f.state.Hosts[s.Host].Software[name].Version
		if name == nodeinfo.Flannel {
			from = podnetwork.VersionOf(f.now().Flannel)
		}
		// After an interruption, the higher version may be the one that has failed.
		interrupted := f.state.Hosts[s.Host].Files[nodeinfo.UpdateFile] != "" || name == nodeinfo.Flannel && f.now().FlannelUpdating
		have, unknown := version.ParseSemantic(from)
		if want, err := version.ParseSemantic(to); cmp.Or(unknown, err) == nil && want.LessThan(have) && !interrupted {
			lower(name, from, to)
		}
	}
}
