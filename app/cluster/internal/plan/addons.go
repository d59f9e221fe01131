package plan

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/chart"
	"github.com/hactl/hactl/phases/shared/report"
)

const (
	// UnawaitedFile exists on a control plane from before it applies a manifest until the workloads in
	// that are ready, so that a run after a failed one does not find nothing to do.
	UnawaitedFile = config.KubeletDir + "/hactl-unawaited"
	// chartFile is in memory, and has the archive of the chart that is being installed.
	chartFile = "/run/hactl-chart.tgz"
)

// addons installs, in this order: the charts of the pod network, the manifests, and the other charts.
// Only the first call adds stages.
func (b *builder) addons() {
	if b.addonsDone {
		return
	}
	b.addonsDone = true
	network, others := b.spec.Charts[:b.spec.NetworkCharts], b.spec.Charts[b.spec.NetworkCharts:]
	if len(network) > 0 {
		b.refuseSecondNetwork(&network[len(network)-1])
	}
	b.noteReleases()
	for i := range network {
		b.addChart(&network[i], AffectsNetwork)
	}
	if len(network) > 0 {
		b.awaitJoined()
	}
	b.add(Stage{Name: "manifests", Pace: Serial}, b.manifests(b.spec.Manifests))
	for i := range others {
		b.addChart(&others[i], AffectsPods)
	}
	b.add(Stage{Name: "clean up", Pace: Serial}, tasks(b.unawaited(), "the workloads of the manifests are ready", func(h spec.Host) []Step {
		return []Step{removeFile(h, UnawaitedFile)}
	})...)
}

// refuseSecondNetwork keeps a chart from becoming the pod network of a cluster that has another one.
func (b *builder) refuseSecondNetwork(c *spec.Chart) {
	const what = "a running cluster cannot change its pod network"
	// Before its first check, a node may be Ready only with what an earlier cluster has left.
	checked := b.facts(b.lead).Files[UncheckedFile] == ""
	switch {
	case b.now().Flannel != "":
		b.fail(phases.CodeUnsafe.Fault(what, errors.New("it has the flannel that hactl has installed"),
			"set podNetwork: flannel, and remove the other network from charts"))
	case b.hasPodNetwork() && checked && b.now().Releases[c.Namespace+"/"+c.Name].Revision == 0:
		b.fail(phases.CodeUnsafe.Fault(what, errors.New("its nodes are Ready without the release "+c.Namespace+"/"+c.Name),
			"give the chart the name and the namespace of the release that the cluster has",
			"or, if this is intentional: leave out podNetwork until the chart is installed, and set podSubnet"))
	}
}

// unawaited returns the control planes on which an earlier run has left UnawaitedFile.
func (b *builder) unawaited() []spec.Host {
	return where(b.joined(spec.ControlPlane), func(h spec.Host) bool { return b.facts(h).Files[UnawaitedFile] != "" })
}

func (b *builder) addChart(c *spec.Chart, reach EffectKind) {
	if reason := b.whyChart(c); reason != "" {
		install := hactl(b.lead, "node", "chart", c.Name, chartFile, "--namespace", c.Namespace, "--origin", c.Origin(), "--values", "-").
			does(reach, NeedsHelm).with(b.spec.SourceFlags()...).reading(c.Values).titled("node chart " + c.Name)
		if c.Timeout != 0 {
			install = install.with("--timeout", c.Timeout.String())
		}
		archive := writeFile(b.lead, chartFile, nil)
		archive.Chart = c
		stage := Stage{Name: "chart " + c.Name, Pace: Serial}
		if reach == AffectsNetwork { // the nodes that have joined need it
			stage.OnFailure = SpareWorkers
		}
		b.add(stage, task(b.lead, reason, archive, install, removeFile(b.lead, chartFile)))
	}
	b.add(Stage{Name: "manifests of " + c.Name, Pace: Serial}, b.manifests(c.Manifests))
}

// whyChart returns "" for a release that stays as it is.
func (b *builder) whyChart(c *spec.Chart) string {
	r := b.now().Releases[c.Namespace+"/"+c.Name]
	switch {
	case r.Is(c.ID()):
		return ""
	case r.Revision == 0:
		return "the cluster lacks the release"
	case c.HandOver && (r.Works || !r.Own):
		if r.ID != "" && r.ID != c.ID() {
			b.note("%s is handed over, so the file's version and values for it have no effect", c.Name)
		}
		return ""
	case r.Status != chart.Deployed:
		return "its latest revision is " + phases.Foreign(r.Status)
	case r.ID != c.ID() && r.ID != "":
		return "the file has another version or other values"
	}
	return "its latest revision is a rollback, or another tool's"
}

// noteReleases names those that hactl has installed and the file no longer lists. It refuses to
// install one of them a second time.
func (b *builder) noteReleases() {
	var unlisted []string
	releases := b.now().Releases
	for _, key := range slices.Sorted(maps.Keys(releases)) {
		if releases[key].ID == "" || slices.ContainsFunc(b.spec.Charts, func(c spec.Chart) bool { return c.Namespace+"/"+c.Name == key }) {
			continue
		}
		unlisted = append(unlisted, phases.Foreign(key))
		namespace, name, _ := strings.Cut(key, "/")
		for _, c := range b.spec.Charts {
			if c.Name == name && releases[c.Namespace+"/"+name].Revision == 0 {
				b.fail(phases.CodeUnsafe.Fault(b.spec.Place(&c)+": a release cannot move to another namespace",
					errors.New("the cluster has "+phases.Foreign(key)), "set namespace: "+phases.Foreign(namespace),
					"or first remove it: helm uninstall "+name+" --namespace "+phases.Foreign(namespace)))
			}
		}
	}
	if len(unlisted) > 0 {
		b.note("these releases stay, although the file no longer lists them: %s", report.Names(unlisted, report.Most))
	}
}

// manifests applies those that differ, and waits for each. Without a pod network, one of them may be
// that, so it then waits for workloads only after the last.
func (b *builder) manifests(list []spec.File) Task {
	t, again := task(b.lead, "the cluster differs from a manifest"), len(b.unawaited()) > 0
	var late []Step
	awaits := false
	for _, m := range list {
		applied := slices.Contains(b.now().Applied, m.From)
		if applied && !again {
			continue
		}
		if !applied {
			step := command(b.lead, ManifestCommand(b.spec, b.lead, "apply")...).does(AffectsPods).reading(m.Content)
			step.Source = m.From
			t.Steps = append(t.Steps, step)
		}
		kinds, workloads := b.waitsFor(m)
		t.Steps, late, awaits = append(t.Steps, kinds...), append(late, workloads...), awaits || len(workloads) > 0
		if b.hasPodNetwork() || b.spec.NamesPodNetwork() {
			t.Steps, late = append(t.Steps, late...), nil
		}
	}
	t.Steps = append(t.Steps, late...)
	if again {
		t.Reason = "an earlier run has not seen the workloads of the manifests become ready"
	} else if awaits {
		mark := writeFile(b.lead, UnawaitedFile, []byte("hactl cluster apply will wait for the manifests.\n"))
		t.Steps = slices.Concat([]Step{mark}, t.Steps, []Step{removeFile(b.lead, UnawaitedFile)})
	}
	return t
}

// object is what waitsFor reads of one in a manifest.
type object struct {
	APIVersion, Kind string
	Metadata         struct{ Name, Namespace string }
	Spec             struct {
		Paused         bool
		UpdateStrategy struct{ Type string }
	}
	Items []object
}

// objectsIn ignores what it cannot read, which kubectl reports.
func objectsIn(m spec.File) (list []object) {
	text := bytes.ReplaceAll(m.Content, []byte("\r\n"), []byte("\n"))
	for documents := utilyaml.NewYAMLOrJSONDecoder(bytes.NewReader(text), 4096); ; {
		var raw json.RawMessage
		if documents.Decode(&raw) != nil {
			return list
		}
		var o object
		_ = json.Unmarshal(raw, &o) // a custom resource may have other types in these fields
		list = append(append(list, o), o.Items...)
	}
}

// waitsFor returns the steps that wait for the new kinds and for the workloads of a manifest.
func (b *builder) waitsFor(m spec.File) (kinds, workloads []Step) {
	const limit = "--timeout=5m"
	var definitions []string
	// A DaemonSet never becomes ready on a node that is down.
	someDown := b.hasPodNetwork() && len(Unready(b.now().Status)) > 0
	for _, o := range objectsIn(m) {
		name, namespace := strings.ToLower(o.Kind)+"/"+o.Metadata.Name, cmp.Or(o.Metadata.Namespace, "default")
		switch {
		case !spec.IsName(o.Metadata.Name) || !spec.IsName(namespace):
		case o.Kind == "CustomResourceDefinition":
			definitions = append(definitions, "crd/"+o.Metadata.Name)
		case o.APIVersion != "apps/v1", o.Spec.Paused, o.Spec.UpdateStrategy.Type == "OnDelete":
		case o.Kind == "Deployment", o.Kind == "StatefulSet", o.Kind == "DaemonSet" && !someDown:
			workloads = append(workloads, b.kubectl("rollout", "status", name, "--namespace", namespace, limit).does(Reads))
		}
	}
	if len(definitions) > 0 {
		args := slices.Concat([]string{"wait", "--for=condition=Established", limit}, definitions)
		kinds = []Step{b.kubectl(args...).does(Reads)}
	}
	return kinds, workloads
}
