package plan

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// remover adds the stages that take lost and absent hosts out of the cluster.
type remover struct {
	*applier
	// wiped names the hosts whose data and keys the plan deletes after their removal.
	wiped []string
}

const (
	isAbsent   = "it is absent in the file"
	stillValid = " may still run, and its certificates stay valid; see: hactl help security.md a-compromised-host"
)

func (r *remover) removeLost() {
	nodes := r.deadFirst(where(r.Spec.Hosts, func(h spec.Host) bool { return h.Role.IsNode() && r.Gone(h) }))
	stage := step.Stage{Name: "remove lost", Pace: step.Serial, OnFailure: step.SpareWorkers}
	r.add(stage, tasks(nodes, "it is named in --lost", func(h spec.Host) []step.Step {
		r.noteLostDisk(h)
		s := r.forget(h)
		switch {
		case r.emptied(h):
			return r.replaceNode(h)
		case h.Absent && r.answers(h):
			r.caveat(h.Name + stillValid)
			s = r.forgetAfterReset(h)
		}
		if r.options.PoweredOff {
			return []step.Step{r.releasingVolumes(s, h)}
		}
		if r.Nodes[h.Name].Volumes > 0 {
			r.note("the volumes of %s stay attached for six minutes, because it may still write to them; "+
				"if it is switched off, add: --powered-off", h.Name)
		}
		return []step.Step{s}
	})...)
}

func (r *remover) removeAbsentNodes() {
	leaving := where(r.inTurn(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		remains := r.Facts(h).Role != nodeinfo.None || r.wasReset(h) && !r.Gone(h)
		if !h.Absent || !remains {
			return false
		}
		return h.Role == spec.Worker || !r.blocked("the removal of "+h.Name)
	})
	r.setLeft(leaving...)
	if !r.members[r.lead.Name] {
		successors := r.joined(spec.ControlPlane)
		if len(successors) == 0 {
			r.refuse(r.lead, "it is absent, but no other control plane can take over", "bring the new control planes up")
			return
		}
		r.setLead(successors[0])
	}
	// A node with drain checks is cordoned only once they have passed, so it leaves alone, and after the others.
	unchecked := func(h spec.Host) bool { return !r.hasDrainChecks(h) }
	leaving = append(where(leaving, unchecked), where(leaving, r.hasDrainChecks)...)
	// Without a kubelet that reports, evicted pods would never finish terminating.
	undrained := where(leaving, func(h spec.Host) bool {
		return r.Facts(h).Kubelet.Running != "" && r.Nodes[h.Name].Ready && !r.wasReset(h)
	})
	r.add(step.Stage{Name: "remove", Pace: step.Rolling}, tasks(leaving, isAbsent, func(h spec.Host) (steps []step.Step) {
		if r.Facts(h).Files[RetiredService] != "" {
			r.noteForeignKeys(h)
		}
		forget := r.forgetAfterReset(h)
		if len(undrained) > 0 && undrained[0].Name == h.Name {
			together := append([]spec.Host{h}, where(undrained[1:], unchecked)...)
			steps = append(steps, r.drainForGood(together))
			undrained = undrained[1:]
		} else {
			forget = r.releasingVolumes(forget, h)
		}
		return slices.Concat(steps, r.resetAbsent(h), r.dropEtcdCredentials(h), []step.Step{forget})
	})...)
	r.dropFromBalancers(leaving)
}

// resetAbsent returns the steps that reset a node, unless that has happened. A control plane keeps its data for now.
func (r *remover) resetAbsent(h spec.Host) []step.Step {
	switch {
	case r.wasReset(h) && h.Role == spec.ControlPlane && r.hasBegunWipe(h):
		r.wiped = append(r.wiped, h.Name)
		return nil
	case r.wasReset(h) && h.Role == spec.ControlPlane:
		r.caveat(h.Name + " may keep the cluster's data and keys, because something else has reset it; " +
			"to list them: " + advice.On(h.Name, "hactl node wipe --dry-run"))
		return nil
	case r.wasReset(h):
		return nil
	case h.Role == spec.ControlPlane:
		return []step.Step{r.beginWipe(h), resetNode(h, "--yes").With("--keep-data")}
	}
	return []step.Step{resetNode(h, "--yes")}
}

// removeAbsentServers retires etcd hosts and load balancers, once no node uses them any more.
func (r *remover) removeAbsentServers() {
	if r.wantsStacked() { // otherwise growEtcd has removed them
		gone := where(r.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd && r.Gone(h) })
		remove := func(h spec.Host) []step.Step {
			r.noteLostDisk(h)
			return []step.Step{r.removeEtcdHost(h)}
		}
		r.add(step.Stage{Name: "remove lost", Pace: step.Serial}, tasks(gone, "it is named in --lost", remove)...)
	}
	leaving := where(r.Answering(spec.Etcd, spec.LoadBalancer), func(h spec.Host) bool { return h.Absent })
	r.add(step.Stage{Name: "retire", Pace: step.Serial}, tasks(leaving, isAbsent, func(h spec.Host) []step.Step {
		steps := r.stopServer(h)
		stopsEtcd := len(steps) > 0 && h.Role == spec.Etcd
		if stopsEtcd && (r.blocked("the removal of "+h.Name) || r.awaitsUnlisted(h)) {
			return nil
		}
		var first []step.Step
		switch {
		case stopsEtcd && r.mayWipeEtcdHost(h):
			first = append(first, r.beginWipe(h))
			steps = r.stopEtcd(h, moveForWipe)
		case stopsEtcd:
			r.caveat(h.Name + " keeps its snapshots, and its data in " + oldMember +
				", because it is not known as hactl's member of this etcd")
		}
		if h.Role == spec.Etcd && r.Known(h) && !r.Gone(h) {
			first = append(first, r.removeEtcdHost(h))
		}
		return append(first, steps...)
	})...)
}

// awaitsUnlisted reports whether control planes that the file does not list may still use an etcd
// host, and then skips its removal.
func (r *remover) awaitsUnlisted(h spec.Host) bool {
	c := r.State.Cluster
	behind := r.unlistedPlanes(c.Config.Etcd.External != nil && slices.Contains(c.Config.Etcd.External.Endpoints, h.EtcdURL()))
	if len(behind) > 0 {
		r.skip("the removal of "+h.Name+" has to wait", "these control planes may still use it: "+report.Names(behind, report.Most),
			"follow these steps: hactl help configuration.md nodes-use-an-old-address")
	}
	return len(behind) > 0
}

// drainForGood returns the step that empties the first of the leaving nodes, after it has cordoned all
// of them. It ends when the pods run elsewhere.
func (r *remover) drainForGood(leaving []spec.Host) step.Step {
	h := leaving[0]
	s := hactl(r.lead, "node", "drain", h.Name, "--leaving", strings.Join(names(leaving), ",")).does(step.Cordons.Of(h.Name))
	for _, other := range leaving[1:] {
		s = s.Also(step.Cordons.Of(other.Name))
	}
	return r.evicting(s, h).With("--remember").As(step.Drain)
}

func (r *remover) dropFromBalancers(left []spec.Host) {
	if slices.ContainsFunc(left, func(h spec.Host) bool { return h.Role == spec.ControlPlane }) {
		r.balance(r.Present(spec.LoadBalancer), "a control plane has left")
	}
}

// removeEtcdHost returns the step that takes the member of an etcd host out.
func (r *remover) removeEtcdHost(h spec.Host) step.Step {
	if r.wantsStacked() {
		return hactl(r.lead, "node", "remove", r.memberName(h), "--force").
			does(step.RemovesMember.Of(h.Name)).Muting(nodeinfo.WarnStillAlive)
	}
	return etcd(r.etcdSigner(), "remove", r.memberName(h), "--force").does(step.RemovesMember.Of(h.Name))
}

// checkForeignMembers deals with the members that another installer runs on control planes which leave.
func (r *remover) checkForeignMembers() {
	if r.Stacked() {
		return
	}
	for _, h := range where(r.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane }) {
		m := r.memberOn(h)
		switch f := r.Facts(h); {
		case m == nil:
		case h.Absent && f != nil && f.Etcd.Service:
			r.refuse(h, "its etcd member would keep its vote, because another installer runs it",
				"first take etcd over, without absent: true; see: hactl help kubeadm.md take-over-a-kubespray-cluster")
		case r.Lost(h) && (f == nil || f.Bare()):
			r.skip("the etcd member of "+h.Name+" keeps its vote", "another installer has set it up",
				"remove the member "+textfile.Foreign(m.ID)+" with the etcdctl of that installer")
		}
	}
}
