package plan

import (
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Staged tasks change the cluster's keys. The first step of the first task begins that. Then each
// host runs its last step whenever the cluster names it as the next one.
const Staged step.Pace = "staged"

// rotation returns the change of keys of that kind which is under way, or nil.
func (b *builder) rotation(kind rotation.Kind) *nodeinfo.Rotation {
	if c := b.State.Cluster; c != nil && c.Status.Rotation != nil && c.Status.Rotation.Kind == string(kind) {
		return c.Status.Rotation
	}
	return nil
}

// prepareRotation reports whether all hosts of these roles answer, and gives them this hactl: their
// timers must know about rotations. It needs no API, which an interrupted stage may have left down.
func (b *builder) prepareRotation(roles ...spec.Role) bool {
	b.checkOneEtcd()
	for _, h := range where(b.Spec.Hosts, b.Silent) {
		if slices.Contains(roles, h.Role) && (b.Known(h) || b.State.Cluster == nil && !h.Absent) {
			b.refusals.Add(h.Name, faults.CodeUnsafe.Fault("keys change only if every host that needs them answers",
				errors.New(b.State.Silent[h.Name]), b.comeBackOrGiveUp(h)...))
		}
	}
	if len(b.joined(spec.ControlPlane)) == 0 {
		b.failUnavailable()
	}
	b.add(step.Stage{Name: "prepare", Pace: step.Parallel, Prepares: true}, tasks(b.inService(roles...), "it lacks this version of hactl", b.install)...)
	return !b.refused()
}

// starter returns the control plane that runs first. After an interruption, that is the one whose
// turn it was, because the others refuse to go on while it is half done.
func (b *builder) starter() spec.Host {
	planes := b.joined(spec.ControlPlane)
	if c := b.State.Cluster; c != nil && c.Status.Rotation != nil {
		for _, name := range c.Status.Rotation.Next {
			if i := slices.Index(names(planes), name); i >= 0 {
				return planes[i]
			}
		}
	}
	return planes[0]
}

// staged adds a Staged stage. First and then are the arguments that begin and continue it.
func (b *builder) staged(s step.Stage, reason string, hosts []spec.Host, first, then []string) {
	starter := b.starter()
	begin := task(starter, reason, b.restart(starter, first...))
	if !slices.Equal(first, then) {
		begin.Steps = append(begin.Steps, b.restart(starter, then...))
	}
	others := tasks(where(hosts, func(h spec.Host) bool { return h.Name != starter.Name }), reason,
		func(h spec.Host) []step.Step { return []step.Step{b.restart(h, then...)} })
	s.Pace = Staged
	b.add(s, slices.Insert(others, 0, begin)...)
}
