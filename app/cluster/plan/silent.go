package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const hasRejoined = "it has joined again since"

// MayHaveReplaced reports whether Silence needs the members that etcd lists.
func (m Members) MayHaveReplaced() bool {
	_, facts := m.trusted()
	isDamaged := func(f *nodeinfo.Facts) bool { return f.Etcd.History != nil && f.Etcd.History.Damaged }
	return len(m.silent()) > 0 && (len(m.records()) > 0 || slices.ContainsFunc(facts, isDamaged))
}

// Silence reads from the records which of the silent hosts must stay off. All advice about such hosts comes from it.
func (m Members) Silence() advice.Silence {
	silence := advice.Silence{}
	run := m.Unfinished()
	for _, h := range where(m.hosts(), func(h spec.Host) bool { return m.Facts[h.Name] == nil }) {
		if replaced := cmp.Or(m.leftOutOf(run, h), m.leftOutOfDatabase(h), m.replacedIn(m.sideInUse(run), h)); replaced.Why != "" {
			silence[h.Name] = replaced
		}
	}
	return silence
}

// leftOutOf describes a host without which the operator has begun a recovery. Run may be nil.
func (m Members) leftOutOf(run *history.Recovery, h spec.Host) advice.Replaced {
	if run == nil || run.Began.IsZero() || slices.Contains(run.Hosts, h.Name) {
		return advice.Replaced{}
	}
	if len(run.Listed) > 0 && !slices.Contains(run.Listed, h.Name) { // it is new in the file
		return advice.Replaced{}
	}
	return advice.Replaced{Why: split.Were([]string{h.Name}, "given up", run.Began)}
}

// leftOutOfDatabase describes a control plane without which a snapshot was restored into SQL, and that has not joined since.
func (m Members) leftOutOfDatabase(h spec.Host) advice.Replaced {
	at := m.records().GivenUp(h.Name)
	if m.Spec.Cluster.Datastore == nil || at.IsZero() || m.Status != nil && view.Knows(m.Status, h.Name) {
		return advice.Replaced{}
	}
	replaced := advice.Replaced{Why: split.Were([]string{h.Name}, "given up", at)}
	if m.Status == nil {
		replaced.Unless = hasRejoined
	}
	return replaced
}

// sideInUse returns the side that the operator has chosen last, or nil. Run is unfinished, or nil.
func (m Members) sideInUse(run *history.Recovery) *split.Side {
	id := m.inUse(run)
	for _, side := range m.sides() {
		if side.ClusterID == id {
			return &side
		}
	}
	if run != nil {
		return nil
	}
	return m.lastRecorded()
}

// lastRecorded returns the cluster of the latest record, even if its data is damaged or disputed; nil without a record.
func (m Members) lastRecorded() *split.Side {
	records := m.records()
	if len(records) == 0 {
		return nil
	}
	id := records[len(records)-1].ClusterID
	hosts := where(m.hosts(), func(h spec.Host) bool { return m.Facts[h.Name] != nil && m.Facts[h.Name].Etcd.ClusterID == id })
	return &split.Side{ClusterID: id, Hosts: names(hosts), History: history.History{Records: records}}
}

// replacedIn describes a host that a side has gone on without, and that has not joined it since. Side may be nil.
func (m Members) replacedIn(side *split.Side, h spec.Host) advice.Replaced {
	if side == nil || m.Spec.Cluster.Datastore != nil {
		return advice.Replaced{}
	}
	var listed []nodeinfo.EtcdMember
	for _, host := range side.Hosts {
		listed = append(listed, m.Facts[host].Etcd.Members...)
	}
	isOwn := func(member nodeinfo.EtcdMember) bool {
		return member.Name == h.Name || member.Address == h.Address.String()
	}
	if slices.ContainsFunc(listed, isOwn) {
		return advice.Replaced{}
	}
	unless := ""
	if len(listed) == 0 {
		unless = hasRejoined
	}
	var unnamed advice.Replaced
	if side.History.Damaged && len(listed) > 0 {
		unnamed = advice.Replaced{Why: "a record of recoveries cannot be read, and " + h.Name + " is no member", Unless: "it is a new host"}
	}
	for _, r := range slices.Backward(side.Lineage()) {
		switch {
		case slices.Contains(r.GivenUp, h.Name):
			return advice.Replaced{Why: split.Were([]string{h.Name}, "given up", r.Time), Unless: unless}
		case r.Member == h.Name && len(listed) == 0: // its data was kept
			return unnamed
		case slices.Contains(r.Listed, h.Name):
			return advice.Replaced{Why: split.Were([]string{h.Name}, "replaced", r.Time), Unless: unless}
		case len(r.Listed) == 0 && len(r.GivenUp) == 0 && unnamed.Why == "": // a node command or an earlier release names no hosts
			unnamed.Why = "etcd was replaced on " + split.Date(r.Time)
			unnamed.Unless = h.Name + " is new, or has joined since"
			if len(listed) > 0 {
				unnamed.Why += ", and " + h.Name + " is no member"
				unnamed.Unless = "it is a new host"
			}
		}
	}
	return unnamed
}

// WithoutPlanes returns the fixes for a command that cannot run while these control planes are silent.
func (m Members) WithoutPlanes(silent []string) []string {
	if m.Finding() != nil {
		return m.Refusal().Fixes.Texts()
	}
	silence := m.Silence()
	fixes := silence.Fixes(silent, "")
	if len(silent) > 0 && len(silence.MayReturn(silent)) == 0 && m.couldHaveQuorum() {
		return append(fixes, silence.GiveUp(silent[0]))
	}
	fixes = append(fixes, "if they are only slow, raise ConnectTimeout in your SSH configuration")
	lost := cmp.Or(strings.Join(silent, ","), "NAME,…")
	hasQuorum := slices.ContainsFunc(m.sides(), func(side split.Side) bool { return side.Quorum })
	if m.Spec.Stacked() && !hasQuorum {
		return append(fixes, "if they are gone for good: "+recoverCommand+" --lost "+lost)
	}
	return append(fixes, "if they are gone for good, "+advice.GiveUp(lost))
}

// silence also has the hosts that this very command gives up.
func (b *builder) silence() advice.Silence {
	silence := MembersOf(b.Spec, b.Observed).Silence()
	for _, h := range where(b.Spec.Hosts, b.Silent) {
		if b.Lost(h) && !silence.StaysOff(h.Name) {
			silence[h.Name] = advice.Replaced{Why: h.Name + " is named in --lost"}
		}
	}
	return silence
}

// comeBack returns the advice that makes a silent host usable.
func (b *builder) comeBack(h spec.Host) []string {
	if fault := b.State.Faults[h.Name]; fault != nil && len(fault.Fixes) > 0 {
		return fault.Fixes.Texts()
	}
	return b.silence().Fixes([]string{h.Name}, advice.RunAgain)
}

// comeBackOrGiveUp is comeBack, and then how to go on without the host.
func (b *builder) comeBackOrGiveUp(h spec.Host) []string {
	if b.Intent == view.Destroy { // no cluster is left to remove it from
		return append(b.comeBack(h), "if it is gone for good, remove "+h.Name+" from the file")
	}
	return append(b.comeBack(h), b.silence().GiveUp(h.Name))
}

// skipSilent reports the silent hosts, except those that are meant to be gone.
func (b *builder) skipSilent() {
	for _, h := range where(b.Spec.Hosts, b.Silent) {
		switch {
		case h.Absent && (!b.Known(h) || b.Lost(h)):
		case b.State.Faults[h.Name] == nil:
			b.skip(h.Name+" does not answer", b.State.Silent[h.Name], b.comeBackOrGiveUp(h)...)
		case b.Intent == view.Rescue: // a repair gives up no host that answers
			b.skip(h.Name+" cannot be used", b.State.Silent[h.Name], b.comeBack(h)...)
		default:
			b.skip(h.Name+" cannot be used", b.State.Silent[h.Name], b.comeBackOrGiveUp(h)...)
		}
	}
}
