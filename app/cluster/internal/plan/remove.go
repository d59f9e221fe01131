package plan

import (
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/report"
)

const (
	isAbsent   = "it is absent in the file"
	stillValid = " may still run, and its certificates stay valid; see: hactl help security.md a-compromised-host"
)

// checkLost refuses hosts on which the host and the cluster disagree, until the user decides.
func (b *builder) checkLost() {
	for _, h := range b.Answering(spec.Etcd, spec.ControlPlane, spec.Worker) {
		f := b.Facts(h)
		switch {
		case b.Lost(h) && b.Known(h) && !f.Bare():
			if f.Serves() { // the same command may be running again, after it has replaced the host
				b.note("%s is kept despite --lost, because it answers and has its files; to remove it anyway, set absent: true", h.Name)
			}
		case f.Bare() && b.livesElsewhere(h):
			b.refuseElsewhere(h)
		case f.Bare() && b.Known(h) && !b.Lost(h) && !b.wasReset(h):
			b.refuse(h, "the cluster lists it, but the machine has nothing of the cluster",
				"check its address", "if it was reinstalled: "+b.wayBack(h))
		case f.Joined() && b.State.Cluster != nil && !b.Known(h) && !h.Absent:
			b.refuse(h, "it has the files of a node, but the cluster does not list it",
				"to let it join again, first run there: "+advice.On(h.Name, "hactl reset"))
		}
	}
	for _, h := range where(b.Spec.Hosts, b.Silent) {
		if b.Lost(h) && b.livesElsewhere(h) {
			b.refuseElsewhere(h)
		}
	}
}

// hasAddress reports whether the cluster's Node of a host has an address that the file gives it.
func (b *builder) hasAddress(h spec.Host) bool {
	address, _ := netip.ParseAddr(b.Nodes[h.Name].Address)
	return address == h.Address || slices.Contains(b.Spec.NodeAddresses(h), address)
}

// livesElsewhere reports whether another machine than the file's runs the Node with a host's name.
func (b *builder) livesElsewhere(h spec.Host) bool {
	return b.Nodes[h.Name].Ready && b.Nodes[h.Name].Address != "" && !b.hasAddress(h)
}

func (b *builder) refuseElsewhere(h spec.Host) {
	address := phases.Foreign(b.Nodes[h.Name].Address)
	b.refuse(h, "the cluster's Node of this name is Ready, and has the address "+address,
		"in the file, give the host at "+h.Address.String()+" address: "+address,
		"if that machine has just been lost, wait a minute and run the same command again")
}

// wasReset reports whether only the last step of a host's removal is left.
func (b *builder) wasReset(h spec.Host) bool { return h.Absent && b.emptied(h) }

// emptied reports whether the machine at a Node's address is bare, which proves that Node dead.
func (b *builder) emptied(h spec.Host) bool {
	return b.Facts(h).Bare() && b.hasAddress(h)
}

func (b *builder) removeLost() {
	nodes := b.deadFirst(where(b.Spec.Hosts, func(h spec.Host) bool { return h.Role.IsNode() && b.Gone(h) }))
	stage := step.Stage{Name: "remove lost", Pace: step.Serial, OnFailure: step.SpareWorkers}
	b.add(stage, tasks(nodes, "it is named in --lost", func(h spec.Host) []step.Step {
		s := b.forget(h)
		switch {
		case b.emptied(h):
			return b.replaceNode(h)
		case h.Absent && b.answers(h):
			b.caveat(h.Name + stillValid)
			s = b.forgetAfterReset(h)
		}
		if b.options.PoweredOff {
			return []step.Step{b.releasingVolumes(s, h)}
		}
		if b.Nodes[h.Name].Volumes > 0 {
			b.note("the volumes of %s stay attached for six minutes, because it may still write to them; if it is switched off, add: --powered-off", h.Name)
		}
		return []step.Step{s}
	})...)
}

// releasingVolumes lets a step of node remove detach the volumes of a host on which no pod runs any more.
func (b *builder) releasingVolumes(s step.Step, h spec.Host) step.Step {
	if b.Nodes[h.Name].Volumes == 0 {
		return s
	}
	return s.With("--powered-off")
}

// deadFirst orders hosts so that etcd does not lose members that vote while it counts dead ones.
func (b *builder) deadFirst(hosts []spec.Host) []spec.Host {
	return append(where(hosts, func(h spec.Host) bool { return !b.answers(h) }), where(hosts, b.answers)...)
}

// answers reports whether the cluster has heard from a host's kubelet or etcd member.
func (b *builder) answers(h spec.Host) bool {
	if h.Role == spec.Etcd {
		m := b.EtcdMember(h)
		return m != nil && m.Error == ""
	}
	return b.Nodes[h.Name].Ready || slices.ContainsFunc(b.State.Cluster.Status.Etcd.Members, func(m health.Member) bool {
		return m.Name == h.Name && m.Error == ""
	})
}

// forget returns the step that deletes the Node of a host, and its member of a stacked etcd.
func (b *builder) forget(h spec.Host) step.Step {
	return hactl(b.lead, "node", "remove", h.Name).does(step.RemovesNode.Of(h.Name)).As(step.Forget)
}

// resetNode returns the step that undoes the join of a host. The flag says what it may give up.
func resetNode(h spec.Host, flag string) step.Step {
	s := hactl(h, "reset", flag).does(step.RemovesNode)
	if h.Role == spec.ControlPlane {
		s = s.Also(step.DeletesData)
		for _, key := range view.SharedKeys {
			s = s.Also(step.DeletesKey.Of(key))
		}
	}
	return s
}

// forgetAfterReset deletes the Node of a host that has just been reset or given up. It still looks
// Ready for most of a minute; --force skips only that check, not the one of etcd's quorum.
func (b *builder) forgetAfterReset(h spec.Host) step.Step {
	return b.forget(h).With("--force").Muting(nodeinfo.WarnStillAlive)
}

func (b *builder) removeAbsentNodes() {
	leaving := where(b.inTurn(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		remains := b.Facts(h).Role != nodeinfo.None || b.wasReset(h) && !b.Gone(h)
		return h.Absent && remains && (h.Role == spec.Worker || !b.blocked("the removal of "+h.Name))
	})
	for _, h := range leaving {
		b.members[h.Name] = false
	}
	if !b.members[b.lead.Name] {
		successors := b.joined(spec.ControlPlane)
		if len(successors) == 0 {
			b.refuse(b.lead, "it is absent, but no other control plane can take over", "bring the new control planes up")
			return
		}
		b.lead = successors[0]
	}
	// A node with drain checks is cordoned only once they have passed, so it leaves alone, and after the others.
	unchecked := func(h spec.Host) bool { return !b.hasDrainChecks(h) }
	leaving = append(where(leaving, unchecked), where(leaving, b.hasDrainChecks)...)
	// Without a kubelet that reports, evicted pods would never finish terminating.
	undrained := where(leaving, func(h spec.Host) bool {
		return b.Facts(h).Kubelet.Running != "" && b.Nodes[h.Name].Ready && !b.wasReset(h)
	})
	b.add(step.Stage{Name: "remove", Pace: step.Rolling}, tasks(leaving, isAbsent, func(h spec.Host) (steps []step.Step) {
		if b.Facts(h).Files[RetiredService] != "" {
			b.noteForeignKeys(h)
		}
		forget := b.forgetAfterReset(h)
		if len(undrained) > 0 && undrained[0].Name == h.Name {
			together := append([]spec.Host{h}, where(undrained[1:], unchecked)...)
			steps, undrained = append(steps, b.drainForGood(together)), undrained[1:]
		} else {
			forget = b.releasingVolumes(forget, h)
		}
		if !b.wasReset(h) {
			steps = append(steps, resetNode(h, "--yes"))
		}
		return slices.Concat(steps, b.dropEtcdCredentials(h), []step.Step{forget})
	})...)
	b.dropFromBalancers(leaving)
}

// removeAbsentServers retires etcd hosts and load balancers, once no node uses them any more.
func (b *builder) removeAbsentServers() {
	if b.wantsStacked() { // otherwise growEtcd has removed them
		gone := where(b.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd && b.Gone(h) })
		b.add(step.Stage{Name: "remove lost", Pace: step.Serial}, tasks(gone, "it is named in --lost", func(h spec.Host) []step.Step { return []step.Step{b.removeEtcdHost(h)} })...)
	}
	leaving := where(b.Answering(spec.Etcd, spec.LoadBalancer), func(h spec.Host) bool { return h.Absent })
	b.add(step.Stage{Name: "retire", Pace: step.Serial}, tasks(leaving, isAbsent, func(h spec.Host) []step.Step {
		steps := b.stopServer(h)
		if len(steps) > 0 && h.Role == spec.Etcd && (b.blocked("the removal of "+h.Name) || b.awaitsUnlisted(h)) {
			return nil
		}
		if h.Role == spec.Etcd && b.Known(h) && !b.Gone(h) {
			steps = append([]step.Step{b.removeEtcdHost(h)}, steps...)
		}
		return steps
	})...)
}

// awaitsUnlisted reports whether control planes that the file does not list may still use an etcd
// host, and then skips its removal.
func (b *builder) awaitsUnlisted(h spec.Host) bool {
	c := b.State.Cluster
	behind := b.unlistedPlanes(c.Config.Etcd.External != nil && slices.Contains(c.Config.Etcd.External.Endpoints, h.EtcdURL()))
	if len(behind) > 0 {
		b.skip("the removal of "+h.Name+" has to wait", "these control planes may still use it: "+report.Names(behind, report.Most),
			"follow these steps: hactl help cluster.md nodes-use-an-old-address")
	}
	return len(behind) > 0
}

// stopServer returns the steps that take an etcd host or a load balancer out of service.
func (b *builder) stopServer(h spec.Host) []step.Step {
	switch f := b.Facts(h); {
	case h.Role == spec.LoadBalancer && f.LoadBalancer.Enabled:
		return []step.Step{command(h, "systemctl", "disable", "--now", "keepalived", "haproxy").does(step.Stops)}
	case h.Role == spec.Etcd && (f.Role == nodeinfo.EtcdHost || f.EtcdCACertHash != "" || f.Etcd.Service && f.Etcd.HasData):
		return b.stopEtcd(h)
	}
	return nil
}
