package plan

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/chart"
)

// defaultChartTimeout is the default of hactl node chart.
const defaultChartTimeout = 5 * time.Minute

// addonPlanner adds the stages for charts and manifests.
type addonPlanner struct {
	*applier
	// cluster is the configuration after the stages so far.
	cluster *config.Cluster
	// inNetwork says that the addons now being planned make the pod network, or may do so.
	inNetwork bool
	// holdsWaits says that no ordinary pod can start yet. Held are the stages that wait for some.
	holdsWaits bool
	held       []step.Stage
	// changed says that the plan has a stage for an addon.
	changed bool
}

// addons installs, in this order: the cloud provider, the charts of the pod network, the manifests,
// and the other charts. Only the first call adds stages.
func (a *applier) addons(cluster *config.Cluster) {
	if a.addonsDone {
		return
	}
	a.addonsDone = true
	p := &addonPlanner{applier: a, cluster: cluster}
	p.checkUnlistedReleases()
	p.nameLeftovers()
	provider, network, others := p.sortCharts()
	uninitialized := p.hasUninitializedNodes()

	p.holdsWaits = uninitialized
	installsProvider := provider != nil && p.cloudProvider(provider)
	p.podNetwork(network)

	// Without a pod network in the file, any addon may be that.
	p.inNetwork = !a.hasPodNetwork() && !a.Spec.NamesPodNetwork()
	p.holdsWaits = uninitialized || p.inNetwork
	p.manifests("manifests", a.Spec.Manifests, nil)
	if installsProvider {
		p.awaitProvider(provider)
	}
	// If the file does not name the provider, any chart may be that.
	p.holdsWaits = uninitialized && provider == nil
	if !p.holdsWaits {
		p.addHeldWaits()
	}
	for _, c := range others {
		p.chart(c, step.AffectsPods)
		p.manifests("manifests of "+c.Name, c.Manifests, c)
	}
	p.addHeldWaits()
	p.forgetUnawaited()
}

// sortCharts returns the file's charts by their part. A provider that is the pod network counts as that.
func (p *addonPlanner) sortCharts() (provider *spec.Chart, network, others []*spec.Chart) {
	for i := range p.Spec.Charts {
		switch c := &p.Spec.Charts[i]; {
		case c.Name == p.Spec.CloudProvider && provider == nil && i != p.Spec.NetworkCharts-1:
			provider = c
		case i < p.Spec.NetworkCharts:
			network = append(network, c)
		default:
			others = append(others, c)
		}
	}
	return provider, network, others
}

// addStage adds the stage of an addon. It runs unless one of the needed addons has failed, or the
// pod network is missing after all.
func (p *addonPlanner) addStage(s step.Stage, t step.Task) {
	if len(t.Steps) == 0 {
		return
	}
	s.Pace = step.Serial
	s.Needs = slices.Concat(s.Needs, p.networkAddons)
	if p.inNetwork && p.Spec.NetworkCharts > 0 { // the nodes that have joined need it
		s.OnFailure = step.SpareWorkers
	}
	if p.inNetwork && !p.hasPodNetwork() {
		p.networkAddons = append(slices.Clip(p.networkAddons), s.Addon)
	}
	p.changed = true
	p.add(s, t)
}

// postpone leaves an addon out of the plan, and with it the stages that need it.
func (p *addonPlanner) postpone(a step.Addon, what, why string, fixes ...string) {
	p.skip(what, why, fixes...)
	p.Postponed = append(p.Postponed, a)
	if p.inNetwork && p.Spec.NetworkCharts > 0 && !p.hasPodNetwork() {
		p.networkAddons = append(slices.Clip(p.networkAddons), a)
	}
}

// takeOver reports whether the plan may take an addon from someone else. Loss says what that costs.
func (p *addonPlanner) takeOver(a step.Addon, loss string, keep string) bool {
	if p.options.HoldTakeovers {
		p.postpone(a, "the takeover of "+string(a)+" needs a separate confirmation", loss,
			keep, "to leave it to its owner, set handOver: true", "if this is intentional: --take-over")
		return false
	}
	p.Takeovers = append(p.Takeovers, string(a)+": "+loss+"; "+keep)
	return true
}

// addonsMustWait reports whether a later stage has to come before the addons: the removal of a node
// that is down, or the move of the endpoint to where an addon may be about to find it.
func (a *applier) addonsMustWait(cluster *config.Cluster) bool {
	if !a.hasPodNetwork() {
		return false
	}
	for _, h := range a.Answering(spec.ControlPlane, spec.Worker) {
		if h.Absent && chart.Unreachable(a.Now().Nodes[h.Name]) {
			return true
		}
	}
	chartFollows := a.endpointMoves(cluster) && slices.ContainsFunc(a.Spec.Charts, a.followsEndpoint)
	return chartFollows || a.lacksPort(cluster)
}

func listKeys(keys []string) string { return textfile.Foreign(report.Names(keys, report.Most)) }

// hasUninitializedNodes reports whether a cloud provider's taint keeps pods off some nodes, or will.
func (p *addonPlanner) hasUninitializedNodes() bool {
	tainted := func(t corev1.Taint) bool { return t.Key == nodeinfo.UninitializedTaint }
	return slices.ContainsFunc(p.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		return !p.Facts(h).Joined() && p.Spec.HasExternalProvider(h) ||
			slices.ContainsFunc(p.Now().Nodes[h.Name].Spec.Taints, tainted)
	})
}

// cloudProvider adds the provider's chart, and reports whether that is its first installation. That
// one does not wait: the provider may need the pod network, or a Secret from the manifests.
func (p *addonPlanner) cloudProvider(c *spec.Chart) (first bool) {
	installed := *c
	stages := len(p.Stages)
	first = !p.Now().Releases[c.Key()].Works
	installed.NoWait = c.NoWait || first
	first = p.chart(&installed, step.AffectsPods) && first
	p.manifests("manifests of "+c.Name, c.Manifests, c)
	for i := stages; i < len(p.Stages); i++ { // as for the pod network, which comes next
		p.Stages[i].OnFailure = step.SpareWorkers
	}
	return first
}

func (p *addonPlanner) awaitProvider(c *spec.Chart) {
	const tainted = `jsonpath={range .items[*]}{.metadata.name}={.spec.taints[?(@.key=="` + nodeinfo.UninitializedTaint + `")].key} {end}`
	s := p.kubectl("get", "nodes", "--output", tainted).does(step.Reads).As(step.AwaitProvider).
		Titled("wait for the cloud provider")
	s.Patience = cmp.Or(c.Timeout, defaultChartTimeout)
	const addon = "the initialization of the Nodes"
	p.addStage(step.Stage{Name: "wait for " + c.Name, Addon: addon, Needs: []step.Addon{chartAddon(c)}},
		task(p.lead, "its taint keeps pods off the nodes", s))
	if p.Now().Status.Nodes.Items == nil { // without it, no pod would start in the new cluster
		p.networkAddons = append(slices.Clip(p.networkAddons), addon)
	}
}

func (p *addonPlanner) overrideFields(list []manifest.Override) {
	for _, o := range list {
		p.override("%s", o)
	}
}
