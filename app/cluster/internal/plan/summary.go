package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/verify"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/survival"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/rollout"
)

// summarize says what a verified plan changes, and what that costs. The verifier has added the versions.
func (b *builder) summarize() {
	if len(b.Stages) == 0 {
		return
	}
	versions := b.Changes
	b.Changes = nil
	for _, stage := range b.Stages {
		for _, t := range stage.Tasks {
			if stage.Summary != "" {
				step.AddChange(&b.Plan, step.Altered(stage.Summary, "", "").On(t.Host))
			}
			for _, s := range t.Steps {
				for _, c := range s.Changes {
					step.AddChange(&b.Plan, c)
				}
			}
		}
	}
	b.summarizeHosts()
	b.Changes = append(b.Changes, withoutStopovers(versions)...)
	if len(b.Changes) == 0 || b.Intent == view.Maintain || b.Intent == view.Rescue { // the file is not their cause
		b.summarizeStages()
	}
	b.Cost = b.cost()
	if b.State.API.Need == survival.Endpoint && b.Intent != view.Destroy {
		b.note("API servers run, but the endpoint does not lead to them now; see why: hactl cluster status")
	}
}

// withoutStopovers makes one change of those that take the same program on the same hosts through several versions.
func withoutStopovers(versions []step.Change) (list []step.Change) {
	for _, c := range versions {
		if i := slices.IndexFunc(list, func(first step.Change) bool { return first.What == c.What && slices.Equal(first.Hosts, c.Hosts) }); i >= 0 {
			list[i].To = c.To
		} else {
			list = append(list, c)
		}
	}
	return list
}

// subjects returns the hosts on which the plan has one of the effects.
func (b *builder) subjects(kinds ...step.EffectKind) (hosts []string) {
	found := map[string]bool{}
	for _, stage := range b.Stages {
		for _, t := range stage.Tasks {
			for _, s := range t.Steps {
				for _, e := range where(s.Effects, func(e step.Effect) bool { return slices.Contains(kinds, e.Kind) }) {
					if name := s.SubjectOf(e); !found[name] {
						found[name], hosts = true, append(hosts, name)
					}
				}
			}
		}
	}
	return hosts
}

func (b *builder) summarizeHosts() {
	come, leave := b.subjects(step.AddsNode, step.AddsMember), b.subjects(step.RemovesNode, step.RemovesMember)
	balancers := b.subjects(step.StartsBalancer)
	for _, role := range allRoles {
		for _, h := range where(b.Spec.Hosts, func(h spec.Host) bool { return h.Role == role }) {
			f := cmp.Or(b.Facts(h), &view.HostState{})
			comes := slices.Contains(come, h.Name) && !f.InService() || role == spec.LoadBalancer && slices.Contains(balancers, h.Name) && !f.InService()
			leaves := slices.Contains(leave, h.Name) || h.Absent && b.hasTaskFor(h)
			c := step.Change{What: h.Name, To: string(role) + ", " + h.Address.String()}
			switch {
			case leaves && slices.Contains(come, h.Name):
				c.Kind, c.To = step.Alters, "is reset, and joins again"
			case comes:
				c.Kind = step.Adds
			case leaves && (h.Absent || b.Intent == view.Destroy):
				c.Kind, c.From, c.To = step.Removes, c.To, ""
			default:
				continue
			}
			b.Changes = append(b.Changes, c)
		}
	}
}

func (b *builder) hasTaskFor(h spec.Host) bool {
	return slices.ContainsFunc(b.Stages, func(s step.Stage) bool {
		return slices.ContainsFunc(s.Tasks, func(t step.Task) bool { return t.Host == h.Name && t.Has(step.Stops, step.DeletesData) })
	})
}

func (b *builder) summarizeStages() {
	for _, stage := range b.Stages {
		for _, t := range stage.Tasks {
			if slices.ContainsFunc(t.Steps, func(s step.Step) bool { return !s.Has(step.Reads) }) && stage.OnFailure != step.CleanUp && stage.Summary == "" && !stage.Prepares {
				step.AddChange(&b.Plan, step.Altered(stage.Name, "", "").On(t.Host))
			}
		}
	}
}

func (b *builder) cost() *step.Cost {
	cost := &step.Cost{Reboots: b.subjects(step.Reboots), Drains: b.subjects(step.EvictsPods), API: b.availability()}
	stopping := b.subjects(step.Restarts, step.PausesMember, step.Stops)
	for _, name := range b.subjects(step.Restarts, step.PausesMember, step.Stops, step.RestartsServices) {
		h := b.hostNamed(name)
		switch f := b.Facts(h); {
		case f == nil || !f.InService() || h.Absent || slices.Contains(cost.Reboots, name):
		case h.Role != spec.Worker && slices.Contains(stopping, name):
			cost.Restarts = append(cost.Restarts, name)
		default:
			cost.ServiceRestarts = append(cost.ServiceRestarts, name)
		}
	}
	return cost
}

func (b *builder) availability() step.Availability {
	has := func(kinds ...step.EffectKind) bool { return len(b.subjects(kinds...)) > 0 }
	planes := b.Spec.Present(spec.ControlPlane)
	isNew := b.Intent == view.Converge && b.State.Cluster == nil && b.Target == nil
	works := b.State.API.Answer == survival.Yes
	restartsOnlyPlane := len(planes) == 1 && b.Intent.Rescues() && slices.Contains(b.subjects(step.RestartsServices), planes[0].Name)
	switch {
	case b.Intent == view.Destroy:
		return step.Destroyed
	case isNew:
		return ""
	case b.State.API.Answer == survival.No, !works && b.State.Unavailable != nil:
		return step.Down
	case has(step.RecoversEtcd), step.Restores(&b.Plan), b.needsOutage():
		return step.Interrupted
	case b.ClientsMayWait, restartsOnlyPlane, b.Intent == view.Relocate, b.Intent == view.Rebuild:
		return step.MayPause
	case !works, b.State.Cluster == nil: // too little is known for a promise
		return step.MayPause
	}
	return step.Available
}

// needsOutage reports whether the plan would be refused without --allow-outage.
func (b *builder) needsOutage() bool {
	if !b.options.AllowOutage {
		return false
	}
	strict, trial := *b.View, b.Plan
	strict.Consent.AllowOutage = false
	trial.Notes, trial.Consequences, trial.DataLoss, trial.Changes = nil, nil, nil, nil
	refused := len(verify.CheckExcept(b.options.unchecked, &strict, &trial)) > 0
	b.ClientsMayWait = b.ClientsMayWait || trial.ClientsMayWait
	return refused
}

// settingNames shortens the paths of a comparison.
var settingNames = strings.NewReplacer("kubeletConfiguration.", "kubelet ", "kubeProxyConfiguration.", "kube-proxy ", "highAvailability.", "", "].value", "]")

// changesOfSettings returns the differences between two configurations, without the values that may be secret.
func changesOfSettings(differences []rollout.Change) (list []step.Change) {
	for _, d := range differences {
		list = append(list, changeOfValue(settingNames.Replace(d.Setting), nodeinfo.Value{From: d.From, To: d.To}))
	}
	return list
}

const unset = "(default)"

func changeOfValue(setting string, v nodeinfo.Value) step.Change {
	if v.MayBeSecret(setting) {
		return step.Altered(phases.Foreign(setting), "", "")
	}
	return step.Altered(phases.Foreign(setting), phases.Foreign(cmp.Or(v.From, unset)), phases.Foreign(cmp.Or(v.To, unset)))
}

// changesOfHost returns the changes that node configure would make.
func (b *builder) changesOfHost(h spec.Host) (list []step.Change) {
	const most = 100
	settings := b.Facts(h).Settings
	for _, what := range settings.Changes[:min(len(settings.Changes), most)] {
		change := step.Altered(phases.Foreign(what), "", "")
		if value, isKnown := settings.Values[what]; isKnown {
			change = changeOfValue(what, value)
		}
		list = append(list, change.On(h.Name))
	}
	return list
}

// changeOfFlags returns the change of a timer, with the flags that differ.
func changeOfFlags(what string, have, want []string) step.Change {
	only := func(flags, others []string) string {
		return phases.Foreign(strings.Join(where(flags, func(flag string) bool {
			return !slices.Contains(others, flag) && strings.Contains(flag, "=") && !nodeinfo.MayHaveLogin(flag)
		}), " "))
	}
	if len(have) == 0 { // the keys are long
		return step.Change{Kind: step.Adds, What: what, To: only(where(want, func(flag string) bool { return !strings.HasPrefix(flag, "--recipient") }), nil)}
	}
	return step.Altered(what, only(have, want), only(want, have))
}
