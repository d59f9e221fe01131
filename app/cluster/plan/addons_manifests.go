package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
)

const (
	// webhookPatience is how long a manifest is repeated after a change of another addon, whose webhook
	// or API may still be starting.
	webhookPatience = time.Minute
	waitLimit       = "--timeout=5m"
)

// UnawaitedFileOf returns the file that exists on a control plane from before it applies a manifest
// until the workloads in that are ready, so that a run after a failed one does not find nothing to do.
func UnawaitedFileOf(m *spec.Manifest) string {
	return fmt.Sprintf("%s-%.6x", state.UnawaitedFile, sha256.Sum256([]byte(m.ID())))
}

func manifestAddon(m *spec.Manifest) step.Addon { return step.Addon("the manifest " + m.ID()) }

// holders returns the control planes on which an earlier run has left a file.
func (p *addonPlanner) holders(file string) []spec.Host {
	return where(p.joined(spec.ControlPlane), func(h spec.Host) bool { return p.Facts(h).Files[file] != "" })
}

// manifests adds a stage for each manifest that differs. After is the chart that they follow, or nil.
func (p *addonPlanner) manifests(name string, list []*spec.Manifest, after *spec.Chart) {
	for _, m := range list {
		stage := step.Stage{Name: name, Addon: manifestAddon(m)}
		patience := time.Duration(0)
		if p.changed {
			patience = webhookPatience
		}
		if after != nil {
			stage.Needs = []step.Addon{chartAddon(after)}
		}
		// The operator in a chart can need all of the chart's time to serve its kinds.
		if after != nil && slices.ContainsFunc(p.Stages, func(s step.Stage) bool { return s.Addon == chartAddon(after) }) {
			patience = cmp.Or(after.Timeout, defaultChartTimeout)
		}
		p.manifest(m, stage, patience)
	}
}

func (p *addonPlanner) manifest(m *spec.Manifest, stage step.Stage, patience time.Duration) {
	if m.Problem != nil {
		p.postpone(stage.Addon, string(stage.Addon)+" cannot be applied", m.Problem.What, m.Problem.Fix)
		return
	}
	if len(m.Skipped) > 0 {
		p.note("the manifest %s skips the files in its subdirectories %s; to apply them, list those in manifests too",
			m.From, report.Names(m.Skipped, report.Most))
	}
	if err := p.Now().Manifests[m.ID()].Unknown; err != nil {
		p.postpone(stage.Addon, string(stage.Addon)+" cannot be compared with the cluster", textfile.Foreign(err.Error()),
			"see whether an extension of the API is down: "+advice.On(advice.AnyControlPlane, "kubectl get apiservices"))
		return
	}
	mark := UnawaitedFileOf(m)
	unfinished := len(p.holders(mark)) > 0 || len(p.holders(state.UnawaitedFile)) > 0 && !m.HandOver
	d := p.differenceOf(m, unfinished)
	if len(d.Due) > 0 && p.awaitsPort(m) {
		p.postpone(stage.Addon, string(stage.Addon)+" has to wait", "it has the endpoint, whose port has to change first")
		return
	}
	if len(d.Due) == 0 && !unfinished || !p.mayApply(stage, d) {
		return
	}
	t := task(p.lead, "the cluster differs from a manifest", p.applySteps(m, d, patience)...)
	waits := p.workloadWaits(d.Due)
	if unfinished {
		t.Reason = "an earlier run has not seen the workloads of the manifests become ready"
		waits = p.workloadWaits(m.Objects)
	}
	marked := p.holders(mark)
	// The mark also tells a first installation that has failed from one that is handed over.
	needsMark := len(d.Due) > 0 && (len(waits) > 0 || m.HandOver)
	if needsMark && len(marked) == 0 {
		marked = []spec.Host{p.lead}
		t.Steps = slices.Insert(t.Steps, 0, writeFile(p.lead, mark, []byte("hactl cluster apply will wait for a manifest.\n")))
	}
	for _, h := range marked {
		waits = append(waits, removeFile(h, mark))
	}
	if p.holdsWaits && len(waits) > 0 {
		later := step.Stage{
			Name:  "wait for " + m.From,
			Addon: "the workloads of " + stage.Addon,
			Needs: append(slices.Clip(stage.Needs), stage.Addon),
		}
		later.Tasks = []step.Task{task(p.lead, "its pods could not start before", waits...)}
		p.held = append(p.held, later)
		waits = nil
	}
	t.Steps = append(t.Steps, waits...)
	p.addStage(stage, t)
}

// differenceOf returns what to apply of a manifest. One that is handed over is only ever completed.
func (p *addonPlanner) differenceOf(m *spec.Manifest, unfinished bool) manifest.Difference {
	d, compared := p.Now().Manifests[m.ID()]
	switch {
	case !compared:
		return manifest.Compare(m.Objects, nil)
	case !m.HandOver, unfinished:
		return d
	case d.Installed:
		return manifest.Difference{}
	}
	return manifest.Difference{Due: d.Missing}
}

// mayApply reports whether a manifest can be applied in this run. Otherwise it postpones that.
func (p *addonPlanner) mayApply(stage step.Stage, d manifest.Difference) bool {
	foreign := where(d.Overrides, func(o manifest.Override) bool { return !o.Marked })
	if len(foreign) > 0 {
		loss := foreign[0].String() + ", to which the manifest gives another value"
		if len(foreign) > 1 {
			loss += fmt.Sprintf("; there are %d more such changes", len(foreign)-1)
		}
		if !p.takeOver(stage.Addon, loss, "to keep that, copy it into the manifest") {
			return false
		}
	}
	p.overrideFields(d.Overrides)
	return true
}

// applySteps applies namespaces and definitions before the objects that may need them.
func (p *addonPlanner) applySteps(m *spec.Manifest, d manifest.Difference, patience time.Duration) (steps []step.Step) {
	var flags []string
	// Without its dry run, the plan may not know all that it overrides; but hactl's own objects it may change.
	if len(d.Overrides) > 0 || len(d.Edited) > 0 && !d.Unmarked {
		flags = []string{"--force-conflicts"}
	}
	apply := func(objects []manifest.Object) {
		if len(objects) > 0 {
			s := p.apply(flags...).does(step.AffectsPods).Reading(manifest.Encode(objects))
			s.Source = m.From
			s.Patience = patience
			steps = append(steps, s.Changing(changesOfObjects(m, objects, d.Edited)...))
		}
	}
	apply(where(d.Due, manifest.Object.IsFoundation))
	var definitions []string
	for _, o := range d.Due {
		if o.IsDefinition() && spec.IsName(o.Name) {
			definitions = append(definitions, "crd/"+o.Name)
		}
	}
	if len(definitions) > 0 {
		args := slices.Concat([]string{"wait", "--for=condition=Established", waitLimit}, definitions)
		steps = append(steps, p.kubectl(args...).does(step.Reads))
	}
	apply(where(d.Due, func(o manifest.Object) bool { return !o.IsFoundation() }))
	return steps
}

// changesOfObjects returns a line of the summary for each object. Those that are not edited are new.
func changesOfObjects(m *spec.Manifest, objects, edited []manifest.Object) (list []step.Change) {
	exists := map[manifest.Ref]bool{}
	for _, o := range edited {
		exists[o.Ref()] = true
	}
	for _, o := range objects {
		c := step.Change{Kind: step.Adds, What: textfile.Foreign(o.Title()), To: "manifest " + m.ID(), IsObject: true}
		if exists[o.Ref()] {
			c.Kind = step.Alters
		}
		list = append(list, c)
	}
	return list
}

func (p *addonPlanner) workloadWaits(objects []manifest.Object) (steps []step.Step) {
	// A DaemonSet never becomes ready on a node that is down.
	someDown := p.hasPodNetwork() && len(Unready(p.Now().Status)) > 0
	for _, o := range objects {
		hasValidNames := spec.IsName(o.Name) && spec.IsName(o.Namespace)
		mayBecomeReady := o.Kind != "DaemonSet" || !someDown
		if o.RollsOut && hasValidNames && mayBecomeReady {
			resource := strings.ToLower(o.Kind) + "/" + o.Name
			wait := p.kubectl("rollout", "status", resource, "--namespace", o.Namespace, waitLimit).does(step.Reads)
			wait.Workload = step.Workload{Namespace: o.Namespace, Name: o.Name}
			steps = append(steps, wait)
		}
	}
	return steps
}

func (p *addonPlanner) addHeldWaits() {
	for _, s := range p.held {
		p.addStage(s, s.Tasks[0])
	}
	p.held = nil
}

// forgetUnawaited removes UnawaitedFile once all manifests have been waited for.
func (p *addonPlanner) forgetUnawaited() {
	stage := step.Stage{Name: "clean up", Pace: step.Serial}
	for _, m := range p.Spec.AllManifests() {
		addon := manifestAddon(m)
		stage.Needs = append(stage.Needs, addon, "the workloads of "+addon)
	}
	p.add(stage, tasks(p.holders(state.UnawaitedFile), "the workloads of the manifests are ready", func(h spec.Host) []step.Step {
		return []step.Step{removeFile(h, state.UnawaitedFile)}
	})...)
}
