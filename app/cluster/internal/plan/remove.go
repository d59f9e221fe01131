package plan

import (
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const isAbsent = "it is absent in the file"

// checkLost refuses hosts on which the host and the cluster disagree, until the user decides.
func (b *builder) checkLost() {
	for _, h := range b.answering(spec.Etcd, spec.ControlPlane, spec.Worker) {
		f := b.facts(h)
		switch {
		case b.lost(h) && b.known(h) && !f.bare():
			// The same command may be running again, after it has replaced the host.
			b.note("%s is kept despite --lost, because it answers and has its files", h.Name)
		case f.bare() && b.known(h) && !b.lost(h) && !b.wasReset(h):
			b.refuse(h, "the cluster lists it, but the machine has nothing of the cluster",
				"check its address", "if it was reinstalled: --lost "+h.Name)
		case f.Joined() && b.state.Cluster != nil && !b.known(h) && !h.Absent:
			b.refuse(h, "it has the files of a node, but the cluster does not list it",
				"to let it join again, first run there: hactl reset")
		}
	}
}

// wasReset reports whether only the last step of a host's removal is left.
func (b *builder) wasReset(h spec.Host) bool { return h.Absent && b.emptied(h) }

// emptied reports whether the machine at a Node's address is bare, which proves that Node dead.
func (b *builder) emptied(h spec.Host) bool {
	return b.facts(h).bare() && b.nodes[h.Name].Address == h.Address.String()
}

// gone reports whether the cluster still lists a host that is lost.
func (b *builder) gone(h spec.Host) bool {
	return b.lost(h) && b.known(h) && (b.silent(h) || b.facts(h).bare())
}

func (b *builder) removeLost() {
	nodes := where(b.spec.Hosts, func(h spec.Host) bool { return h.Role.IsNode() && b.gone(h) })
	stage := Stage{Name: "remove lost", Pace: Serial, OnFailure: SpareWorkers}
	b.add(stage, tasks(nodes, "it is named in --lost", func(h spec.Host) []Step {
		if b.emptied(h) {
			return []Step{b.forgetAfterReset(h)}
		}
		return []Step{hactl(b.lead, "node", "remove", h.Name).as(Forget)}
	})...)
}

// forgetAfterReset deletes the Node of a host that has just been reset. It still looks Ready
// for most of a minute; --force skips only that check, not the one of etcd's quorum.
func (b *builder) forgetAfterReset(h spec.Host) Step {
	return hactl(b.lead, "node", "remove", h.Name, "--force").as(Forget).
		muting("is alive (its kubelet reports that it is ready)")
}

func (b *builder) removeAbsentNodes() {
	leaving := where(b.answering(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		remains := b.facts(h).Role != nodeinfo.None || b.wasReset(h) && !b.gone(h)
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
	b.add(Stage{Name: "remove", Pace: Rolling}, tasks(leaving, isAbsent, func(h spec.Host) (steps []Step) {
		// Without a kubelet that reports, evicted pods would never finish terminating.
		if b.facts(h).Kubelet.Running != "" && b.nodes[h.Name].Ready && !b.wasReset(h) {
			steps = append(steps, b.draining(hactl(b.lead, "node", "drain", h.Name)))
		}
		if !b.wasReset(h) {
			steps = append(steps, hactl(h, "reset", "--yes"))
		}
		steps = append(steps, b.dropEtcdCredentials(h)...)
		return append(steps, b.forgetAfterReset(h))
	})...)
	b.dropFromBalancers(leaving)
}

// removeAbsentServers retires etcd hosts and load balancers, once no node uses them any more.
func (b *builder) removeAbsentServers() {
	allFollowed := len(b.Skipped) == 0 && len(b.state.Hosts)+len(b.state.Silent) == len(b.spec.Hosts)
	leaving := where(b.answering(spec.Etcd, spec.LoadBalancer), func(h spec.Host) bool { return h.Absent })
	b.add(Stage{Name: "retire", Pace: Serial}, tasks(leaving, isAbsent, func(h spec.Host) []Step {
		steps := b.stopServer(h)
		if len(steps) > 0 && !allFollowed {
			b.skip("the removal of "+h.Name+" has to wait", "hosts that were skipped or left out may still use it")
			return nil
		}
		if h.Role == spec.Etcd && b.known(h) && !b.gone(h) {
			steps = append([]Step{etcd(b.etcdSigner(), "remove", h.Name, "--force")}, steps...)
		}
		return steps
	})...)
}

// stopServer returns the steps that take an etcd host or a load balancer out of service.
func (b *builder) stopServer(h spec.Host) []Step {
	switch f := b.facts(h); {
	case h.Role == spec.LoadBalancer && f.LoadBalancer.Running:
		return []Step{command(h, "systemctl", "disable", "--now", "keepalived", "haproxy")}
	case h.Role == spec.Etcd && (f.Role == nodeinfo.EtcdHost || f.EtcdCACertHash != ""):
		return b.stopEtcd(h)
	}
	return nil
}
