package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
)

// UncheckedFile exists on a node from before its creation or restart until it has passed a check, so
// that a run after a failed or an interrupted one does not find nothing to do.
const UncheckedFile = config.KubeletDir + "/hactl-unchecked"

// NoPodNetwork is the note for a cluster without one.
const NoPodNetwork = "the cluster has no pod network, so pods cannot run yet. Next: set podNetwork: flannel, or install another one and run hactl cluster check"

// prove ends the plan with a check of the nodes that it creates or restarts, and of those that an
// earlier run has left unchecked.
func (b *builder) prove() {
	touched, all := map[string]bool{}, false
	for _, s := range b.Stages {
		for _, t := range s.Tasks {
			touched[t.Host] = touched[t.Host] || s.Pace == Rolling || s.Pace == Staged
			all = all || t.Has(AffectsNetwork)
		}
	}
	stays := func(h spec.Host) bool { return !h.Absent }
	nodes := where(where(b.joined(spec.ControlPlane, spec.Worker), stays), func(h spec.Host) bool {
		f := b.facts(h)
		return all || touched[h.Name] || !f.Joined() || f.Files[UncheckedFile] != "" ||
			h.Name == b.lead.Name && slices.ContainsFunc(b.Stages, changesCluster)
	})
	planes := where(b.joined(spec.ControlPlane), stays)
	switch {
	case len(nodes) == 0 || len(planes) == 0 || b.refused():
		return
	case !b.mayGetPodNetwork():
		b.Caveats = append(b.Caveats, NoPodNetwork)
		return
	case b.options.SkipCheck:
		b.Caveats = append(b.Caveats, "nothing has checked that pods work; to do that: hactl cluster check")
		return
	}
	on := b.lead
	if on.Absent {
		on = planes[0]
	}
	if len(b.Stages) > 0 && b.state.Cluster != nil {
		b.Baseline = new(watch(b.lead, Check, names(where(append(nodes, b.lead), b.isNode))))
	}
	b.add(Stage{Name: "check", Pace: Serial, Needs: b.networkAddons},
		task(on, "nodes are new or have restarted, and have not been checked since", watch(on, Check, names(nodes))))
}

func (b *builder) isNode(h spec.Host) bool {
	_, listed := b.nodes[h.Name]
	return listed
}

// changesCluster reports whether a stage can change what pods experience.
func changesCluster(s Stage) bool {
	return slices.ContainsFunc(s.Tasks, func(t Task) bool { return t.Role.IsNode() && t.Has(AffectsPods, AffectsNetwork) })
}

// Checks reports whether this is the stage that checks the cluster.
func (s Stage) Checks() bool { return s.Tasks[0].Steps[0].Action == Check }

// CheckStep returns the step that checks the cluster, nil if the plan has none.
func (p *Plan) CheckStep() *Step {
	for _, s := range p.Stages {
		if s.Checks() {
			return &s.Tasks[0].Steps[0]
		}
	}
	return nil
}
