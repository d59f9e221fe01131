package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// origin says who has created the cluster, as far as a default depends on that. Without an API, the default's own timer
// on a trusted host shows that the cluster gets it.
func (b *builder) origin(d defaults.Default) defaults.Origin {
	if b.State.Cluster != nil {
		return b.State.Cluster.Status.Origin
	}
	trusted := b.Answering(spec.ControlPlane, spec.Etcd)
	hasDefault := func(h spec.Host) bool {
		f := b.Observed.Hosts[h.Name] // with the timers that the plan removes
		hasOtherTimer := d == defaults.Snapshots && len(f.Snapshots) > 0 && !slices.Contains(f.Snapshots, spec.KeylessFlag)
		return f.Defaults[d.Name] != nodeinfo.DefaultMissing && !hasOtherTimer
	}
	switch {
	case b.Intent == view.Converge, !slices.ContainsFunc(trusted, func(h spec.Host) bool { return b.Facts(h).Serves() }):
		return defaults.New
	case slices.ContainsFunc(trusted, hasDefault):
		return defaults.Own
	}
	return ""
}

// gets reports whether the cluster gets a default that the file does not choose.
func (b *builder) gets(d defaults.Default) bool {
	return d.Decide(defaults.Situation{Origin: b.origin(d)}) == defaults.Apply
}

// lacks reports whether a host is due for the timer of a default that the file does not choose.
func (b *builder) lacks(d defaults.Default, h spec.Host) bool {
	return d.Decide(defaults.Situation{Origin: b.origin(d), State: b.Facts(h).Defaults[d.Name]}) == defaults.Apply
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

// keepTimersOff returns the steps after a reset with which a host that joins again gets no timer that someone has turned off.
func (b *builder) keepTimersOff(h spec.Host) (steps []step.Step) {
	for _, d := range []defaults.Default{defaults.Renewal, defaults.Snapshots} {
		if state := b.Facts(h).Defaults[d.Name]; state == nodeinfo.DefaultStopped || state == nodeinfo.DefaultDeclined {
			record := writeFile(h, d.DeclinedFile(), []byte("\n"))
			record.Optional = true
			steps = append(steps, record)
		}
	}
	return steps
}
