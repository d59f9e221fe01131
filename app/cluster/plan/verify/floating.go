package verify

import (
	"net/netip"
	"path"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// floatingAddress is one that moves between control planes.
type floatingAddress struct {
	holders []survival.Holder
	// newcomer returns what a control plane that joins does for the address, and whether it does anything.
	newcomer func(spec.Host) (survival.Holder, bool)
}

func (a *floatingAddress) set(h survival.Holder) {
	a.drop(h.Host)
	a.holders = append(a.holders, h)
}

func (a *floatingAddress) drop(host string) {
	a.holders = slices.DeleteFunc(a.holders, func(h survival.Holder) bool { return h.Host == host })
}

// readFloating finds the holders of the endpoint among the control planes.
func (f *forecast) readFloating() {
	for _, target := range f.endpoint.targets() {
		for _, read := range []func(config.HostPort) *floatingAddress{f.readKeepalived, f.readKubeVIP, f.readUnknownHolder} {
			if found := read(target); found != nil {
				f.floating[target] = found
				break
			}
		}
	}
}

// planeFacts returns the facts of the control planes that have answered, by name.
func (f *forecast) planeFacts() map[string]*view.HostState {
	all := map[string]*view.HostState{}
	for name := range f.servers {
		if facts := f.Observed.Hosts[name]; facts != nil && f.hosts[name].Role == spec.ControlPlane {
			all[name] = facts
		}
	}
	return all
}

// readKeepalived returns nil unless hactl has set Keepalived up for the address.
func (f *forecast) readKeepalived(target config.HostPort) *floatingAddress {
	planes := f.planeFacts()
	isConfigured := false
	a := &floatingAddress{newcomer: func(h spec.Host) (survival.Holder, bool) {
		return survival.Holder{Host: h.Name, State: survival.Up}, f.Spec.Cluster.LoadBalancer != nil
	}}
	_, notAnAddress := netip.ParseAddr(target.Host)
	for name, server := range f.servers {
		holder := survival.Holder{Host: name, State: survival.Down}
		facts := planes[name]
		if facts == nil && server.state == survival.Up {
			holder.State = survival.Unsure
		}
		if facts != nil && facts.LoadBalancer.VirtualIP != "" {
			lb := facts.LoadBalancer
			isIts := lb.Serves(target.Port) && (lb.VirtualIP == target.Host || notAnAddress != nil)
			isConfigured = isConfigured || isIts
			holder.Holds = slices.Contains(facts.Addresses, lb.VirtualIP)
			if isIts && lb.Running {
				holder.State = survival.Up
			}
		}
		a.holders = append(a.holders, holder)
	}
	if !isConfigured {
		return nil
	}
	return a
}

// readKubeVIP believes a host's own word more than the API's, which is stale while its kubelet is down.
func (f *forecast) readKubeVIP(target config.HostPort) *floatingAddress {
	var list []nodeinfo.KubeVIP
	if c := f.Observed.Cluster; c != nil {
		list = slices.Clone(c.Status.KubeVIP)
	}
	isDaemonSet := slices.ContainsFunc(list, func(k nodeinfo.KubeVIP) bool { return k.DaemonSet != "" })
	for name, facts := range f.planeFacts() {
		if facts.KubeVIP != nil {
			own := *facts.KubeVIP
			own.Node = name
			list = append(slices.DeleteFunc(list, func(k nodeinfo.KubeVIP) bool { return k.Node == name }), own)
		}
	}
	found := holders.Of(list, target.Host, f.endpoint.Host)
	if len(found) == 0 {
		return nil
	}
	return &floatingAddress{holders: found, newcomer: func(h spec.Host) (survival.Holder, bool) {
		fromFile := slices.ContainsFunc(f.Spec.FilesOf(h), func(file spec.File) bool { return isKubeVIP(file, target) })
		facts := f.Observed.Hosts[h.Name]
		byHand := facts != nil && facts.KubeVIP != nil && facts.KubeVIP.MayServe(target.Host)
		return kubeVIPOn(h.Name), isDaemonSet || fromFile || byHand
	}}
}

func isKubeVIP(file spec.File, target config.HostPort) bool {
	if path.Dir(file.To) != config.ManifestsDir {
		return false
	}
	k := holders.InManifest(file.Content)
	return k != nil && k.MayServe(target.Host)
}

func kubeVIPOn(host string) survival.Holder {
	return survival.Holder{Host: host, State: survival.Up, Servers: []string{host}}
}

// readUnknownHolder finds an address that something of the user's has put on a control plane, and may move.
func (f *forecast) readUnknownHolder(target config.HostPort) *floatingAddress {
	for name, facts := range f.planeFacts() {
		if slices.Contains(facts.Addresses, target.Host) {
			return &floatingAddress{
				holders:  []survival.Holder{{Host: name, State: survival.Up, Holds: true}, {State: survival.Unsure}},
				newcomer: func(spec.Host) (survival.Holder, bool) { return survival.Holder{}, false },
			}
		}
	}
	return nil
}

// followHolders adds a control plane to the holders if a step gives it what they run.
func (f *forecast) followHolders(s step.Step) {
	for target, a := range f.floating {
		for _, name := range slices.Concat(s.Subjects(step.AddsNode), s.Subjects(step.FollowsEndpoint)) {
			isListed := slices.ContainsFunc(a.holders, func(h survival.Holder) bool { return h.Host == name && !s.Has(step.AddsNode) })
			if holder, holds := a.newcomer(f.hosts[name]); holds && f.servers[name] != nil && !isListed {
				a.set(holder)
			}
		}
		for _, file := range f.Spec.FilesOf(f.hosts[s.Host]) {
			isWritten := s.Action == step.Write && (s.Path == file.To || s.Path == step.StagingDir+file.To)
			if isWritten && f.servers[s.Host] != nil && isKubeVIP(file, target) {
				a.set(kubeVIPOn(s.Host))
			}
		}
	}
}
