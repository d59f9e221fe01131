package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/defaults"
)

// origin says who has created the cluster. Without an API, a default's timer on a trusted host shows that the
// cluster gets defaults.
func (b *builder) origin() defaults.Origin {
	if b.State.Cluster != nil {
		return b.State.Cluster.Status.Origin
	}
	trusted := b.Answering(spec.ControlPlane, spec.Etcd)
	switch {
	case b.Intent == view.Converge, !slices.ContainsFunc(trusted, func(h spec.Host) bool { return b.Facts(h).Serves() }):
		return defaults.New
	case slices.ContainsFunc(trusted, func(h spec.Host) bool { return len(b.Facts(h).Defaults) > 0 }):
		return defaults.Own
	}
	return ""
}

// gets reports whether the cluster gets a default that the file does not choose.
func (b *builder) gets(d defaults.Default) bool {
	return d.Decide(defaults.Situation{Origin: b.origin()}) == defaults.Apply
}

// lacks reports whether a host is due for the timer of a default that the file does not choose.
func (b *builder) lacks(d defaults.Default, h spec.Host) bool {
	return d.Decide(defaults.Situation{Origin: b.origin(), State: b.Facts(h).Defaults[d.Name]}) == defaults.Apply
}

// addDefault adds a stage that nobody has asked for. Its failures are warnings, and do not make the run unfinished.
func (b *builder) addDefault(s step.Stage, tasks ...step.Task) {
	for _, t := range tasks {
		for i := range t.Steps {
			t.Steps[i].Optional = true
		}
	}
	s.IsDefault = true
	b.add(s, tasks...)
}
