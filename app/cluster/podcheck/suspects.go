package podcheck

import (
	"slices"

	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health/check"
)

// Suspects returns what a failed check shows to be wrong with hactl's own pods and files. It returns nothing for
// a problem that has another cause, or for which a machine has changed in a grave way.
func Suspects(r *check.Result, reports Reports) (list []nodeinfo.Damage) {
	isForeign := func(c machinestate.Change) bool { return c.IsGrave() && (c.Owner() == "" || c.How == machinestate.New) }
	hasOtherCause := func(node string) bool {
		return reports[node] != nil && slices.ContainsFunc(reports[node].Changes, isForeign)
	}
	for _, p := range r.Problems {
		if p.State != check.Broken || p.Unknown && slices.ContainsFunc(p.Nodes, hasOtherCause) {
			continue
		}
		for _, node := range p.Nodes {
			for _, d := range suspectsOn(r, p, node, reports[node]) {
				if d.Node = node; !slices.ContainsFunc(list, d.Same) {
					list = append(list, d)
				}
			}
		}
	}
	return list
}

// suspectsOn returns the possible causes of one problem on one node. Changes may be nil.
func suspectsOn(r *check.Result, p check.Problem, node string, changes *machinestate.Report) (list []nodeinfo.Damage) {
	restart := func(pod string, evidence ...string) {
		list = append(list, nodeinfo.Damage{
			Kind: nodeinfo.KindPodNetwork, Thing: pod, Condition: nodeinfo.Outdated,
			Evidence: append([]string{p.What}, evidence...), Remedies: []nodeinfo.Remedy{nodeinfo.Start},
		})
	}
	if changes == nil {
		changes = &machinestate.Report{}
	}
	for _, c := range changes.Changes {
		if p.Unknown && c.How != machinestate.New && c.Owner() != "" {
			restart(c.Owner(), c.String())
		}
	}
	isUnchanged := len(machinestate.Likely(changes.Changes)) == 0
	if pod := p.Restart[node]; slices.Contains(machinestate.Pods, pod) && (!p.Unknown || isUnchanged) {
		restart(pod, p.Causes...)
	}
	if !p.Unknown {
		return list
	}
	for _, unit := range []string{"kubelet.service", "containerd.service", "crio.service"} {
		if slices.Contains(changes.Edited, unit) {
			list = append(list, nodeinfo.Damage{
				Kind: nodeinfo.KindService, Thing: unit, Condition: nodeinfo.Changed,
				Evidence: append([]string{p.What}, changes.Files...), Remedies: []nodeinfo.Remedy{nodeinfo.Revert},
			})
		}
	}
	// The new Service has the servers of the old one, so only its rules can be missing.
	reachesOldService := slices.Contains(r.Paths, check.Path{Kind: check.PodToAPI, From: node, State: check.Works})
	if p.Kind == check.Service && reachesOldService && isUnchanged && len(list) == 0 {
		restart(machinestate.KubeProxy, "they reach an older Service with the same servers")
	}
	return list
}
