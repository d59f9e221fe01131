package plan

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
)

// This file has what a change of etcd's members must carry over, or refuse to lose.

var flagName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,79}$`)

// tuningOf returns the names of the settings that someone has given a host's member.
func (b *builder) tuningOf(h spec.Host) []string {
	if b.Facts(h) == nil {
		return nil
	}
	return where(slices.Sorted(maps.Keys(b.Facts(h).EtcdTuning)), flagName.MatchString)
}

// tuningFlags returns the flags with which a new etcd host gets the settings of a member.
func (b *builder) tuningFlags(member spec.Host) (flags []string) {
	for _, name := range b.tuningOf(member) {
		flags = append(flags, "--etcd-arg", name+"="+b.Facts(member).EtcdTuning[name])
	}
	return flags
}

// checkTuningKept refuses a move to the control planes that would drop settings of the etcd hosts.
// Stacked members get theirs from the file, also in each upgrade.
func (b *builder) checkTuningKept() {
	var kept []config.Arg
	if local := b.Spec.Cluster.Etcd.Local; local != nil {
		kept = slices.Clone(local.ExtraArgs)
	}
	var lost []string
	for _, h := range b.Answering(spec.Etcd) {
		for _, name := range b.tuningOf(h) {
			if _, has := config.LastArg(kept, name); !has {
				kept = append(kept, config.Arg{Name: name})
				lost = append(lost, fmt.Sprintf("{name: %s, value: %.200q}", name, b.Facts(h).EtcdTuning[name]))
			}
		}
	}
	if len(lost) > 0 {
		b.fail(phases.CodeUnsafe.Fault("the etcd hosts have settings that the members on the control planes would lack", nil,
			"add these to etcd.local.extraArgs, with the same values or others: "+strings.Join(lost, ", ")))
	}
}

// checkMembersListed refuses a move that would leave a member behind, where nothing looks after it.
func (b *builder) checkMembersListed() {
	for _, m := range b.State.Cluster.Status.Etcd.Members {
		if h, listed := b.HostOfMember(m); listed && (h.Role == spec.Etcd || h.Role == spec.ControlPlane) {
			continue
		}
		b.fail(phases.CodeUnsafe.Fault("the etcd member "+phases.Foreign(m.Title())+" would stay outside the move",
			errors.New("no control plane or etcd host of the file has its address "+phases.Foreign(m.Address)),
			"if its machine is no node, add that with role: etcd and absent: true",
			"otherwise stop its service, take it out of etcd.external.endpoints, and remove it with the etcdctl of its installer"))
	}
}

// checkForeignMembers deals with the members that another installer runs on control planes which leave.
func (b *builder) checkForeignMembers() {
	if b.Stacked() {
		return
	}
	for _, h := range where(b.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane }) {
		m := b.memberOn(h)
		switch f := b.Facts(h); {
		case m == nil:
		case h.Absent && f != nil && f.Etcd.Service:
			b.refuse(h, "its etcd member would keep its vote, because another installer runs it",
				"first take etcd over, without absent: true; see: hactl help move-etcd.md take-over-a-cluster-of-kubespray")
		case b.Lost(h) && (f == nil || f.Bare()):
			b.skip("the etcd member of "+h.Name+" keeps its vote", "another installer has set it up",
				"remove the member "+phases.Foreign(m.ID)+" with the etcdctl of that installer")
		}
	}
}

// RetiredService exists on a control plane whose member was a service of another installer.
const RetiredService = "/etc/systemd/system/etcd.service.before-hactl"

// noteForeignKeys names what another installer has left on a host that leaves.
func (b *builder) noteForeignKeys(h spec.Host) {
	b.caveat(h.Name + " keeps the keys that another installer has made for etcd, and they stay valid; kubespray's are in /etc/ssl/etcd: delete them")
}
