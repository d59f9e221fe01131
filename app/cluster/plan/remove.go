package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// forget returns the step that deletes the Node of a host, and its member of a stacked etcd.
func (b *builder) forget(h spec.Host) step.Step {
	return hactl(b.lead, "node", "remove", h.Name).does(step.RemovesNode.Of(h.Name)).As(step.Forget)
}

// forgetAfterReset deletes the Node of a host that has just been reset or given up. It still looks
// Ready for most of a minute; --force skips only that check, not the one of etcd's quorum.
func (b *builder) forgetAfterReset(h spec.Host) step.Step {
	return b.forget(h).With("--force").Muting(nodeinfo.WarnStillAlive)
}

// releasingVolumes lets a step of node remove detach the volumes of a host on which no pod runs any more.
func (b *builder) releasingVolumes(s step.Step, h spec.Host) step.Step {
	if b.Nodes[h.Name].Volumes == 0 {
		return s
	}
	return s.With("--powered-off")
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

// stopServer returns the steps that take an etcd host or a load balancer out of service.
func (b *builder) stopServer(h spec.Host) []step.Step {
	f := b.Facts(h)
	isOwnMember := f.Role == nodeinfo.EtcdHost || f.EtcdCACertHash != ""
	isForeignMember := f.Etcd.Service && f.Etcd.HasData
	switch {
	case h.Role == spec.LoadBalancer && f.LoadBalancer.Enabled:
		return []step.Step{command(h, "systemctl", "disable", "--now", "keepalived", "haproxy").does(step.Stops)}
	case h.Role == spec.Etcd && (isOwnMember || isForeignMember):
		return b.stopEtcd(h, moveToKeep)
	}
	return nil
}
