package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/addons/chart"
)

// chartFile is in memory, and has the archive of the chart that is being installed.
const chartFile = "/run/hactl-chart.tgz"

func chartAddon(c *spec.Chart) step.Addon { return step.Addon("the release " + c.Key()) }

// podNetwork adds the charts of the pod network, and then waits for what they, or their operator, deploy.
func (p *addonPlanner) podNetwork(charts []*spec.Chart) {
	if len(charts) == 0 {
		return
	}
	last := charts[len(charts)-1]
	p.refuseSecondNetwork(last)
	p.inNetwork = true
	deploys := false
	for _, c := range charts {
		deploys = p.chart(c, step.AffectsNetwork)
		p.manifests("manifests of "+c.Name, c.Manifests, c)
	}
	if (deploys || !p.hasPodNetwork()) && !last.NoWait {
		p.awaitNetwork(last, deploys)
	}
	p.inNetwork = false
	p.awaitJoined()
}

// awaitNetwork waits for the network's DaemonSet. After an upgrade, it also checks the network, and
// goes back to the previous revision if either fails.
func (p *addonPlanner) awaitNetwork(c *spec.Chart, deploys bool) {
	await := withTimeout(hactl(p.lead, "check", "pod-network").does(step.Reads), c)
	t := task(p.lead, "an operator may deploy it after helm has ended", await)
	if r := p.Now().Releases[c.Key()]; deploys && r.Works {
		if !p.options.SkipCheck {
			t.Steps = append(t.Steps, watch(p.lead, step.CheckNetwork, nil))
		}
		rollback := hactl(p.lead, "node", "chart", c.Name, "--namespace", c.Namespace,
			"--rollback-to", strconv.Itoa(r.InEffect)).does(step.AffectsNetwork)
		t.Undo = []step.Step{withTimeout(rollback.With(p.Spec.SourceFlags()...), c), await}
	}
	p.addStage(step.Stage{Name: "wait for " + c.Name, Addon: "the pod network", Needs: []step.Addon{chartAddon(c)}}, t)
}

func withTimeout(s step.Step, c *spec.Chart) step.Step {
	if c.Timeout == 0 {
		return s
	}
	return s.With("--timeout", c.Timeout.String())
}

// refuseSecondNetwork keeps a chart from becoming the pod network of a cluster that has another one.
func (p *addonPlanner) refuseSecondNetwork(c *spec.Chart) {
	const what = "a running cluster cannot change its pod network"
	// Before its first check, a node may be Ready only with what an earlier cluster has left.
	checked := p.Facts(p.lead).Files[state.UncheckedFile] == ""
	switch {
	case p.Now().Flannel != "":
		p.fail(faults.CodeUnsafe.Fault(what, errors.New("it has the flannel that hactl has installed"),
			"set podNetwork: flannel, and remove the other network from charts"))
	case p.hasPodNetwork() && checked && p.Now().Releases[c.Key()].Revision == 0:
		p.fail(faults.CodeUnsafe.Fault(what, errors.New("its nodes are Ready without the release "+c.Key()),
			"give the chart the name and the namespace of the release that the cluster has",
			"or, if this is intentional: leave out podNetwork until the chart is installed, and set podSubnet"))
	}
}

// chart adds the stage that installs or upgrades a release, and reports whether there is one.
func (p *addonPlanner) chart(c *spec.Chart, reach step.EffectKind) bool {
	reason := p.whyChart(c)
	if reason == "" || !p.mayDeploy(c, reach) {
		return false
	}
	p.overrideFields(p.Now().Installed[c.Key()].Overrides)
	install := hactl(p.lead, "node", "chart", c.Name, chartFile, "--namespace", c.Namespace, "--origin", c.Origin(), "--values", "-").
		does(reach, step.NeedsHelm, step.VersionOf(step.ProgramChart+c.Key(), c.Version)).
		With(p.Spec.SourceFlags()...).Reading(c.Values).Titled("node chart " + c.Name)
	install.Workload = step.Workload{Namespace: c.Namespace, Name: c.Name}
	installed := p.Now().Installed[c.Key()]
	if keys := slices.Concat(installed.Changed, installed.Dropped); len(keys) > 0 {
		install = install.Changing(step.Altered("values of chart "+c.Key(), "", listKeys(keys)))
	} else if installed.Version == c.Version {
		install = install.Changing(step.Altered(step.ProgramChart+c.Key(), "", reason))
	}
	if c.NoWait {
		install = install.With("--no-wait")
	}
	if p.Now().Releases[c.Key()].Works && (reach == step.AffectsNetwork || c.RollsBack) {
		install = install.With("--allow-downgrade")
	}
	archive := writeFile(p.lead, chartFile, nil)
	archive.Chart = c
	p.addStage(step.Stage{Name: "chart " + c.Name, Addon: chartAddon(c)},
		task(p.lead, reason, archive, withTimeout(install, c), removeFile(p.lead, chartFile)))
	return true
}

// whyChart returns "" for a release that stays as it is.
func (p *addonPlanner) whyChart(c *spec.Chart) string {
	r := p.Now().Releases[c.Key()]
	switch {
	case r.Is(c.ID()):
		return ""
	case r.Revision == 0:
		return "the cluster lacks the release"
	case c.HandOver && (r.Works || !r.Own):
		if r.ID != "" && r.ID != c.ID() {
			p.note("%s is handed over, so the file's version and values for it have no effect", c.Name)
		}
		return ""
	case r.Status != chart.Deployed:
		return "its latest revision is " + textfile.Foreign(r.Status)
	case r.ID != c.ID() && r.ID != "":
		return "the file has another version or other values"
	}
	return "its latest revision is a rollback, or another tool's"
}

// mayDeploy reports whether a release can change in this run. Otherwise it postpones that.
func (p *addonPlanner) mayDeploy(c *spec.Chart, reach step.EffectKind) bool {
	addon := chartAddon(c)
	r := p.Now().Releases[c.Key()]
	installed := p.Now().Installed[c.Key()]
	upgrade := "the upgrade of " + string(addon) + " has to wait"
	isNetwork := reach == step.AffectsNetwork && c.Name == p.Spec.Charts[p.Spec.NetworkCharts-1].Name
	waitsForAllNodes := (installed.HasDaemonSet || isNetwork) && !c.NoWait
	down := p.nodesThatStayDown()
	switch fault := p.Now().Unfetched[c.Key()]; {
	case fault != nil:
		p.postpone(addon, fault.What, cmp.Or(fault.Why, error(fault)).Error(), fault.Fixes.Texts()...)
	case p.endpointMoves(p.cluster) && p.hasPodNetwork() && p.followsEndpoint(*c):
		p.postpone(addon, upgrade, "its values have the new endpoint, which has to move first")
	// A release that has failed may be what the file repairs, so that does not wait.
	case len(down) > 0 && r.Status == chart.Deployed && waitsForAllNodes:
		p.postpone(addon, upgrade, "its DaemonSet cannot be rolled out while these nodes are down: "+report.Names(down, report.Most),
			"bring these nodes back, or remove them")
	case r.Works && !r.InEffectOwn:
		return p.takeOverRelease(c, r, installed)
	default:
		return true
	}
	return false
}

// nodesThatStayDown returns the Nodes that the cluster does not reach, and that the plan does not remove.
func (p *addonPlanner) nodesThatStayDown() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(p.Now().Nodes)) {
		leaves := slices.ContainsFunc(p.Spec.Hosts, func(h spec.Host) bool {
			isRemoved := p.Lost(h) || h.Absent && p.Facts(h) != nil
			return h.Name == name && isRemoved
		})
		if chart.Unreachable(p.Now().Nodes[name]) && !leaves {
			names = append(names, textfile.Foreign(name))
		}
	}
	return names
}

// takeOverRelease is for a release whose revision in effect is someone else's. If hactl has installed
// it, and the file has all its values and its version, the plan only names what it overrides.
func (p *addonPlanner) takeOverRelease(c *spec.Chart, r chart.Release, installed view.Installed) bool {
	if r.ID == "" || len(installed.Dropped) > 0 || !chart.SameVersion(installed.Version, c.Version) {
		loss := "another tool has installed a revision that cannot be read"
		if installed.Version != "" {
			loss = fmt.Sprintf("another tool has installed %s, and the file has %s",
				textfile.Foreign(installed.Chart+" "+installed.Version), textfile.Foreign(c.Version))
		}
		if len(installed.Dropped) > 0 {
			loss += "; these values would go: " + textfile.Foreign(report.Names(installed.Dropped, mostKeys))
		}
		if len(installed.Changed) > 0 {
			loss += "; these would change: " + listKeys(installed.Changed)
		}
		return p.takeOver(chartAddon(c), loss, "to keep its values, copy them into the file: "+
			advice.On(advice.AnyControlPlane, "helm get values "+c.Name+" --namespace "+c.Namespace))
	}
	if len(installed.Changed) > 0 {
		p.override("another tool has set the values %s of the release %s", listKeys(installed.Changed), c.Key())
	}
	return true
}

// mostKeys is how many keys of dropped values a plan names.
const mostKeys = 20

// checkUnlistedReleases refuses to install a second time what hactl has installed and the file no longer lists.
func (p *addonPlanner) checkUnlistedReleases() {
	releases := p.Now().Releases
	for _, key := range slices.Sorted(maps.Keys(releases)) {
		if releases[key].ID == "" || p.Spec.HasRelease(key) {
			continue
		}
		namespace, name, _ := strings.Cut(key, "/")
		for _, c := range p.Spec.Charts {
			if c.Name == name && releases[c.Namespace+"/"+name].Revision == 0 {
				p.fail(faults.CodeUnsafe.Fault(p.Spec.Place(&c)+": a release cannot move to another namespace",
					errors.New("the cluster has "+textfile.Foreign(key)), "set namespace: "+textfile.Foreign(namespace),
					"or first remove it: "+uninstallAdvice(name, namespace)))
			}
		}
	}
	if unrecorded := p.Now().Unrecorded; len(unrecorded) > 0 {
		p.note("these releases are ignored, because neither the file nor hactl's record of earlier files names them: %s",
			textfile.Foreign(report.Names(unrecorded, report.Most)))
	}
}

func uninstallAdvice(name, namespace string) string {
	return advice.On(advice.AnyControlPlane,
		shell.Quote("helm", "uninstall", textfile.Foreign(name), "--namespace", textfile.Foreign(namespace)))
}
