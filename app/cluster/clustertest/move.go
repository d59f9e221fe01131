package clustertest

import (
	"slices"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (p *process) moveIn() error {
	if p.m.Disk[etcdCAKey] == "" || !p.allVote() {
		return refusal("this node cannot join etcd", seeStatus)
	}
	p.addMember()
	return nil
}

func (p *process) moveOut() error {
	if p.Config.Etcd.External == nil || p.node(p.m.Hostname).Outdated {
		panic("the member of " + p.m.Hostname + " leaves while its API server uses it")
	}
	delete(p.Members, p.m.Hostname)
	p.m.Etcd, p.m.EtcdTuning = nodeinfo.Etcd{}, nil
	return nil
}

// checkMembers panics if the configuration names members that etcd lacks.
func (p *process) checkMembers() {
	for name, n := range p.Nodes {
		if n.controlPlane && p.Config.Etcd.External == nil && !p.Members[name] {
			panic("etcd becomes stacked without a member on " + name)
		}
	}
}

func (p *process) upgradeEtcdHost() error {
	to := p.argv[3]
	if slices.Contains(p.Unpublished, to) && p.has("--fallback") {
		if to = p.value("--fallback"); !release.Older(p.m.EtcdVersion, to) {
			return nil
		}
	}
	if slices.Contains(p.Unpublished, to) {
		return faults.CodeFailed.Fault("cannot download etcd "+to, nil)
	}
	minor, _ := release.Etcd(to).Record()
	for name := range p.Members {
		if v := p.Machines[name].EtcdVersion; etcdupgrade.Minors(p.m.EtcdVersion, to) != 0 && release.Older(v, minor.Requires) {
			panic(p.m.Hostname + " gets etcd " + to + " while " + name + " has " + v)
		}
	}
	p.m.EtcdVersion = to
	return p.restart()
}
