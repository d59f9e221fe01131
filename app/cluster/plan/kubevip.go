package plan

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// addressHolder returns the kube-vip that has its address now, if only one has it at a time.
func (b *builder) addressHolder() (nodeinfo.KubeVIP, bool) {
	list := b.Now().Status.KubeVIP
	i := slices.IndexFunc(list, func(k nodeinfo.KubeVIP) bool { return k.Holds && k.HandoverSeconds > 0 })
	if i < 0 {
		return nodeinfo.KubeVIP{}, false
	}
	return list[i], true
}

// inTurn is Answering, with the holder of kube-vip's address behind the other control planes. The address then
// moves only once, to a host that has had its turn.
func (b *builder) inTurn(roles ...spec.Role) []spec.Host {
	hosts := b.Answering(roles...)
	holder, _ := b.addressHolder()
	for i := 1; i < len(hosts); i++ {
		if hosts[i-1].Name == holder.Node && hosts[i].Role == spec.ControlPlane {
			hosts[i-1], hosts[i] = hosts[i], hosts[i-1]
		}
	}
	return hosts
}

// spareHolder chooses another lead if this one holds the address, because the lead restarts first.
func (b *builder) spareHolder() {
	if holder, found := b.addressHolder(); !found || holder.Node != b.lead.Name {
		return
	}
	for _, h := range b.followers(spec.ControlPlane) {
		works := func(s health.APIServer) bool { return s.Name == h.Name && s.State == health.OK }
		if !h.Absent && b.Nodes[h.Name].Ready && slices.ContainsFunc(b.Now().Status.APIServers.Items, works) {
			b.setLead(h)
			return
		}
	}
}

// noteAddressMoves states what clients notice when the finished plan stops a holder of the address.
func (b *builder) noteAddressMoves() {
	list := b.Now().Status.KubeVIP
	isAlone := len(list) < 2 && len(b.Spec.Present(spec.ControlPlane)) < 2
	if isAlone || b.Intent == view.Destroy || b.Intent == view.Rebuild { // the API stops anyway
		return
	}
	for _, k := range list {
		if !k.Holds || !b.stopsServer(k.Node) {
			continue
		}
		b.ClientsMayWait = true
		if k.HandoverSeconds == 0 {
			b.note("hactl cannot withdraw a route of %s, so requests to %s may fail while an API server stops", kubevip.Name, k.Address())
			continue
		}
		b.note("%s moves %s to another host before the API server of its holder stops, which is now %s; "+
			"each move interrupts the API for up to about %d s", kubevip.Name, k.Address(), textfile.Foreign(k.Node), k.HandoverSeconds)
	}
}

func (b *builder) stopsServer(host string) bool {
	stops := func(s step.Step) bool {
		resets := slices.ContainsFunc(s.Effects, func(e step.Effect) bool { return e.Kind == step.RemovesNode && e.Subject == "" })
		return resets || s.Has(step.Restarts, step.Reboots, step.Stops)
	}
	return slices.ContainsFunc(b.Stages, func(s step.Stage) bool {
		return slices.ContainsFunc(s.Tasks, func(t step.Task) bool {
			return t.Host == host && slices.ContainsFunc(t.Steps, stops)
		})
	})
}

// checkKubeVIP refuses a new control plane that would lack the static pod with which the others hold the endpoint.
func (b *builder) checkKubeVIP(h spec.Host) {
	source, found := b.endpointPod()
	isManifest := func(f spec.File) bool {
		return path.Dir(f.To) == config.ManifestsDir && holders.InManifest(f.Content) != nil
	}
	if h.Role != spec.ControlPlane || !found || b.Facts(h).KubeVIP != nil || slices.ContainsFunc(b.Spec.FilesOf(h), isManifest) {
		return
	}
	if b.options.AllowOutage || b.Intent.Rescues() {
		b.caveat(fmt.Sprintf("%s gets no %s, so it cannot hold the endpoint's address; see: hactl help cluster.md kube-vip", h.Name, kubevip.Name))
		return
	}
	fixes := append(advice.CarryKubeVIP(source.Node, source.Manifest), "or, to accept that: --allow-outage")
	why := errors.New("the other control planes hold the endpoint's address with it, and this one could not take over")
	b.refusals.Add(h.Name, faults.CodeUnsafe.Fault("it would go without "+kubevip.Name, why, fixes...))
}

// endpointPod returns a static kube-vip of a control plane on which the file's endpoint may depend. It prefers
// one whose host has named the manifest, and that works.
func (b *builder) endpointPod() (nodeinfo.KubeVIP, bool) {
	if b.Spec.Cluster.LoadBalancer != nil || len(b.Spec.Present(spec.LoadBalancer)) > 0 {
		return nodeinfo.KubeVIP{}, false
	}
	var working, others []nodeinfo.KubeVIP
	for _, h := range b.Answering(spec.ControlPlane) {
		f := b.Facts(h)
		if f.KubeVIP == nil || !f.Joined() {
			continue
		}
		k := *f.KubeVIP
		k.Node = h.Name
		if k.Works {
			working = append(working, k)
		} else {
			others = append(others, k)
		}
	}
	endpoint := []string{b.EndpointOf(&b.Spec.Cluster).Host}
	if addresses := b.Now().Addresses[endpoint[0]]; len(addresses) > 0 {
		endpoint = nil
		for _, a := range addresses {
			endpoint = append(endpoint, a.String())
		}
	}
	list := where(slices.Concat(working, others, b.Now().Status.KubeVIP), func(k nodeinfo.KubeVIP) bool {
		return k.DaemonSet == "" && k.MayServe(endpoint...)
	})
	if len(list) == 0 {
		return nodeinfo.KubeVIP{}, false
	}
	return list[0], true
}
