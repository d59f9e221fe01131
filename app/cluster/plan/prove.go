package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/health"
)

// NoPodNetwork is the note for a cluster without one.
const NoPodNetwork = "the cluster has no pod network, so pods cannot run yet. Next: set podNetwork: flannel, or install another one and run hactl cluster check"

// prove ends the plan with a check of the nodes that it creates or restarts, and of those that an
// earlier run has left unchecked.
func (b *builder) prove() {
	stays := func(h spec.Host) bool { return !h.Absent }
	planes := where(b.joined(spec.ControlPlane), stays)
	if len(planes) == 0 || b.refused() {
		return
	}
	on := planes[0]
	if slices.Contains(names(planes), b.lead.Name) {
		on = b.lead
	}
	due := b.dueForCheck(on)
	nodes := where(b.joined(spec.ControlPlane, spec.Worker), func(h spec.Host) bool { return stays(h) && due(h) })
	b.Suspects = names(where(nodes, func(h spec.Host) bool { return b.Facts(h).Files[state.SuspectFile] != "" }))
	if c := b.State.Cluster; c != nil && b.Intent != view.Rebuild { // other data brings other Nodes
		b.HasNoSuspectNode = !slices.ContainsFunc(c.Status.Nodes.Items, func(n health.Node) bool { return n.Suspect })
	}
	// A cluster whose API does not answer has whatever network it had before.
	unknownNetwork := b.Intent != view.Converge && b.State.Cluster == nil
	noNetwork := !unknownNetwork && !b.mayGetPodNetwork()
	switch {
	case len(nodes) == 0:
		return
	case noNetwork && len(b.cniFilesOf(on)) == 0:
		b.Caveats = append(b.Caveats, NoPodNetwork)
		return
	case noNetwork, b.options.SkipCheck: // a network's file may work, or be a leftover
		b.Caveats = append(b.Caveats, "nothing has checked that pods work; to do that: hactl cluster check")
		return
	}
	if len(b.Stages) > 0 && b.State.Cluster != nil && b.Intent != view.Rebuild {
		first := b.baselineHost(planes)
		b.Baseline = new(watch(first, step.Check, names(where(append(nodes, first), b.isNode))))
	}
	b.add(step.Stage{Name: "check", Pace: step.Serial, Needs: b.networkAddons},
		task(on, "nodes are new or have restarted", watch(on, step.Check, names(nodes))))
}

// baselineHost returns a control plane that has joined before the run, if possible one that stays.
func (b *builder) baselineHost(staying []spec.Host) spec.Host {
	for _, h := range slices.Concat([]spec.Host{b.lead}, staying) {
		if b.Facts(h).Joined() && b.isNode(h) && !b.Lost(h) {
			return h
		}
	}
	return b.HostNamed(b.State.Cluster.Via)
}

// dueForCheck returns which nodes the plan has to check. The control plane that leads the check stands
// for the cluster after changes that belong to no single node, such as those of an etcd host.
func (b *builder) dueForCheck(lead spec.Host) func(spec.Host) bool {
	due, all := map[string]bool{}, step.Restores(&b.Plan)
	for _, s := range b.Stages {
		for _, t := range where(s.Tasks, func(t step.Task) bool { return t.If == step.Always }) {
			restarted := s.Pace == step.Rolling || s.Pace == Staged || t.Has(step.Resumes, step.RecoversEtcd, step.AddsMember, step.RemovesMember, step.PausesMember) ||
				b.Intent != view.Converge && t.Has(step.RestartsServices)
			if restarted && t.Role.IsNode() {
				due[t.Host] = true
			}
			if restarted && !t.Role.IsNode() || t.Role.IsNode() && t.Has(step.AffectsPods) {
				due[lead.Name] = true
			}
			all = all || t.Has(step.AffectsNetwork)
		}
	}
	return func(h spec.Host) bool {
		f := b.Facts(h)
		return all || due[h.Name] || !f.Joined() || f.Files[state.UncheckedFile] != ""
	}
}

func (b *builder) isNode(h spec.Host) bool {
	_, listed := b.Nodes[h.Name]
	return listed
}

func (b *builder) awaitControlPlane(on spec.Host) {
	b.add(step.Stage{Name: "wait", Pace: step.Serial}, task(on, "components have restarted", watch(on, step.AwaitAPI, nil)))
}
