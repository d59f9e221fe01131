package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (a *applier) installBalancers() {
	leaving := where(a.joined(spec.ControlPlane), func(h spec.Host) bool { return h.Absent })
	outdated := where(a.Present(spec.LoadBalancer), func(h spec.Host) bool {
		f := a.Facts(h)
		return !f.BalancerCurrent || OtherPortsOf(a.Spec, f.LoadBalancer.Ports()) != a.otherPorts(h)
	})
	a.balance(outdated, "it does not serve the control planes of the file", leaving...)
}

// reloadFiles changes the files that components read one host after the other, so that a wrong
// file reaches only the first.
func (a *applier) reloadFiles() {
	var list []step.Task
	for _, h := range where(a.Present(view.AllRoles...), func(h spec.Host) bool { return a.Facts(h).Serves() }) {
		if t := a.reloadTask(h); len(t.Steps) > 0 {
			list = append(list, t)
		}
	}
	if len(list) > 0 && !a.blocked("the change of files") {
		a.add(step.Stage{Name: "reload", Pace: step.Rolling}, list...)
	}
}

// leastFirst is the order of the roles for a change that no node has tried yet.
var leastFirst = []spec.Role{spec.Worker, spec.LoadBalancer, spec.Etcd, spec.ControlPlane}

// withDisruptiveSettings returns the hosts whose new settings can affect pods.
func (a *applier) withDisruptiveSettings() []spec.Host {
	return where(a.Present(leastFirst...), func(h spec.Host) bool {
		settings := a.Facts(h).Settings
		return settings != nil && settings.Disruptive
	})
}

// rollSettings changes one host after the other, so that a harmful setting reaches only the first.
func (a *applier) rollSettings(hosts []spec.Host) {
	if len(hosts) == 0 || a.blocked("the change of the hosts' settings") {
		return
	}
	var list []step.Task
	for _, h := range hosts {
		// Only the kubelet's flags can have such problems on a host that has joined.
		f := a.Facts(h)
		problems := a.Spec.Unjoinable[h.Name]
		if len(problems) > 0 && slices.Contains(f.Settings.Parts, nodeinfo.PartKubelet) {
			// For a file that has always had them, and sets nothing else, a note is enough.
			if f.Files[nodeinfo.SettingsFile] != "" || len(f.Settings.Parts) > 1 {
				a.skip(h.Name+" keeps its settings", problems[0].String())
			}
			continue
		}
		t := task(h, "the file changes "+changesOf(f), a.configureHost(h, a.Spec.Settings(h)).Changing(a.changesOfHost(h)...))
		t.RollsBack = true
		list = append(list, t)
	}
	if i := slices.IndexFunc(list, func(t step.Task) bool { return t.Role.IsNode() }); i >= 0 {
		list[i].Canary = true
	}
	a.add(step.Stage{Name: "settings", Pace: step.Rolling}, list...)
}
