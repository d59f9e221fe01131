package clustertest

import (
	"slices"

	"github.com/hactl/hactl/internal/nodeinfo"
)

const loanFile = "/etc/kubernetes/bootstrap-kubelet.conf"

// repair mends the damage whose remedy has what it needs.
func (p *process) repair() error {
	if p.value("--scope") == string(nodeinfo.ScopeCluster) {
		p.Damage = slices.DeleteFunc(p.Damage, func(d nodeinfo.Damage) bool { return len(d.Remedies) > 0 })
		return nil
	}
	p.m.Damage = slices.DeleteFunc(slices.Clone(p.m.Damage), p.mends)
	p.m.MemberDown = p.m.MemberDown && len(p.m.Damage) > 0
	p.m.Expired = p.m.Expired && len(p.m.Damage) > 0
	p.remove(nodeinfo.IncomingDir, loanFile)
	if len(p.m.Damage) > 0 {
		p.code = 1
	}
	return nil
}

func (p *process) mends(d nodeinfo.Damage) bool {
	switch {
	case len(d.Remedies) == 0, p.m.BeyondRepair:
		return false
	case d.Has(nodeinfo.Copy):
		p.m.Disk[d.Thing] = p.m.Disk[nodeinfo.IncomingDir+d.Thing]
		return p.m.Disk[d.Thing] != ""
	case d.Has(nodeinfo.Lend):
		return p.m.Disk[loanFile] != "" && p.MayFail() >= 0
	case d.Kind == nodeinfo.KindEtcdData:
		return p.MayFail() >= 0
	}
	return true
}
