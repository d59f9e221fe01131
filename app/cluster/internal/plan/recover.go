package plan

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/snapshot"
)

const (
	snapshotPath = "/var/lib/hactl/recover.snapshot"
	isStale      = "its member belongs to the old etcd"
)

// Snapshot is a local snapshot to recover from.
type Snapshot struct {
	File string
	// KeyFlag is the flag of hactl recover that reads Key; "" for a snapshot that is not encrypted.
	KeyFlag string
	Key     []byte
	// Pins are hashes of which the CA in the snapshot must have one; none means any.
	Pins []string
	// OtherCluster lets it replace another cluster than its own.
	OtherCluster bool
	// SHA256 is the digest of File. Recover of package cluster sets it.
	SHA256 string

	// head is zero if the file has none; see Describe. replacesData says that it may replace the data of the hosts.
	head         snapshot.Head
	replacesData bool
	// fileKey opens only this snapshot; see Unlock.
	fileKey []byte
}

// Describe adds what the beginning of its file says to a snapshot, which no host has verified yet.
func Describe(from Snapshot, beginning []byte) Snapshot {
	line, _, _ := bytes.Cut(beginning, []byte("\n"))
	if json.Unmarshal(line, &from.head) != nil { // as in a file of etcdctl
		from.head = snapshot.Head{}
	}
	return from
}

// ReplacingData returns a snapshot that may replace data which the hosts still have.
func ReplacingData(from Snapshot) Snapshot {
	from.replacesData = true
	return from
}

// mark returns the content of UncheckedFile by which a repeated run knows the same recovery.
func (from Snapshot) mark() string {
	const mark = "hactl cluster recover will check this node.\n"
	if from.File == "" {
		return mark
	}
	return mark + "It restores the snapshot with the SHA-256 " + from.SHA256 + ".\n"
}

// Recover returns the plan that leaves one etcd with a quorum: with the latest data, with that of one side of a split,
// or with that of the snapshot if it has a File. The facts must include etcd's log.
func Recover(s *spec.Spec, state *view.State, o Options, from Snapshot) (*step.Plan, error) {
	// Addons are part of the recovered data.
	withoutAddons := *s
	withoutAddons.PodNetwork, withoutAddons.Manifests, withoutAddons.Charts, withoutAddons.NetworkCharts = "", nil, nil, 0
	state = withoutMisleading(state, damageOfData(s, state))
	seen := newBuilder(view.New(&withoutAddons, state, view.Rebuild, o.consent()), o)
	goesBack := seen.goesBack(from)
	sides := MembersOf(s, state).Split()
	// An interrupted restore also leaves the members of two clusters.
	endsSplit := sides != nil && !goesBack && (from.File == "" || !seen.hasBegun(from))
	if goesBack || endsSplit {
		state = withoutAPI(state)
	}
	return build(&withoutAddons, state, o, view.Rebuild, func(b *builder) {
		step.MarkRecovery(&b.Plan, from.mark())
		if from.File != "" {
			step.MarkRestore(&b.Plan)
		}
		if endsSplit && (from.File != "" || b.kept(sides) == nil) {
			b.refuseSplit(sides, from)
			return
		}
		b.checkRecoverable()
		b.refuseFullDisks()
		switch {
		case b.refused():
		case goesBack:
			b.Target = seen.Target
			b.goBack(from, where(seen.unlisted(), func(name string) bool { return seen.Nodes[name].ControlPlane() }))
		case endsSplit:
			b.keepSide(sides, *b.kept(sides))
		default:
			b.recoverOneEtcd(from)
		}
		b.prove()
		if goesBack && !b.refused() {
			b.add(step.Stage{Name: "finish", Pace: step.Serial}, task(b.lead, "the restore has ended", removeFile(b.lead, RestoredFile)))
		}
	})
}

// withoutAPI leaves out what a single control plane or member says of the cluster, for a plan that must not depend
// on which of them was asked.
func withoutAPI(state *view.State) *view.State {
	rest := *state
	rest.Cluster = nil
	rest.Etcd = nil
	return &rest
}

// recoverOneEtcd is Recover where no usable data is given up.
func (b *builder) recoverOneEtcd(from Snapshot) {
	survivors := where(b.Answering(b.memberRole()), func(h spec.Host) bool { return b.Facts(h).Etcd.HasData })
	switch working := b.workingMember(survivors); {
	case b.Spec.Cluster.Datastore != nil:
		b.restoreDatastore(from)
	case working.Name != "" && !b.Facts(working).Etcd.Recovering:
		b.lead = working
		b.finishRecovery(survivors, from)
	case b.memberRole() == spec.Etcd && (from.File != "" || len(survivors) == 0):
		fixes := []string{"restore a snapshot on one of them; see: hactl help recovery.md", "then add the others: hactl cluster apply"}
		if len(MembersOf(b.Spec, b.State).sides()) > 0 {
			fixes = []string{"leave out --snapshot", goBackFix}
		}
		b.fail(phases.CodeUsage.Fault("hactl cluster recovers etcd hosts only from their own data", nil, fixes...))
	case from.File != "":
		b.restore(from, survivors)
	default:
		b.recoverFromLog(survivors)
	}
}

// damageOfData returns that of the members' data, as their hosts report it.
func damageOfData(s *spec.Spec, state *view.State) (list []nodeinfo.Damage) {
	for _, h := range s.Hosts {
		if f := state.Hosts[h.Name]; f != nil && damagedData(f) != nil {
			list = append(list, nodeinfo.Damage{Node: h.Name, Kind: nodeinfo.KindEtcdData})
		}
	}
	return list
}

// damagedData returns why the data of a host's member is of no use, or nil.
func damagedData(h *view.HostState) *nodeinfo.Damage {
	i := slices.IndexFunc(h.Damage, isEtcdData)
	if i < 0 || h.Etcd.Recovering {
		return nil
	}
	return new(printable(h.Damage[i]))
}

// whyDamaged returns the evidence for the damaged data of some hosts, nil if there is none.
func (b *builder) whyDamaged(hosts []spec.Host) error {
	var list []error
	for _, h := range hosts {
		if d := damagedData(b.Facts(h)); d != nil {
			list = append(list, errors.New(h.Name+": "+strings.Join(d.Evidence, "\n")))
		}
	}
	return errors.Join(list...)
}

// refuseFullDisks names a cause that a recovery would not remove, and that keeps the data intact.
func (b *builder) refuseFullDisks() {
	for _, h := range b.Present(b.memberRole()) {
		for _, d := range b.Facts(h).Damage {
			if d = printable(d); d.Kind == nodeinfo.KindDisk && !b.Lost(h) {
				fault := phases.CodeUnsafe.Fault(d.Thing+" is full", errors.New(strings.Join(d.Evidence, "\n")))
				b.refusals.Add(h.Name, fault.With(nodeinfo.Pair(d.Fix, d.Actions)...))
			}
		}
	}
}

// memberRole is the role of the hosts that run etcd.
func (b *builder) memberRole() spec.Role { return memberRole(b.Spec) }

// workingMember returns a host whose etcd has a quorum, or the zero value.
func (b *builder) workingMember(survivors []spec.Host) spec.Host {
	if b.memberRole() == spec.ControlPlane {
		return b.lead
	}
	for _, h := range survivors {
		if m := b.EtcdMember(h); m != nil && m.Error == "" {
			return h
		}
	}
	return spec.Host{}
}

func (b *builder) checkRecoverable() {
	if b.Spec.Cluster.Etcd.Local == nil && b.memberRole() != spec.Etcd && b.Spec.Cluster.Datastore == nil {
		b.fail(phases.CodeUsage.Fault("hactl cluster recovers only an etcd whose hosts are in the file", nil,
			"recover it on its own host; see: hactl help recovery.md"))
	}
	for _, h := range where(b.Spec.Hosts, b.Silent) {
		if h.Role == b.memberRole() && !b.Lost(h) {
			b.refusals.Add(h.Name, phases.CodeUnsafe.Fault("it may have newer data, or still serve clients",
				errors.New(b.State.Silent[h.Name]), append(b.comeBack(h), "or make sure that it stays off, and add: --lost "+h.Name)...))
		} else if !h.Absent && b.Lost(h) {
			b.note("once %s is reinstalled: hactl cluster apply --lost %[1]s; if it will not be, set absent: true for it", h.Name)
		} else if !h.Absent {
			b.note("%s does not answer; when it is back or replaced: hactl cluster apply", h.Name)
		}
	}
	if len(b.Present(spec.ControlPlane)) == 0 {
		b.fail(phases.CodeUnsafe.Fault("no control plane of the file answers", nil, "add a new one to the file"))
	}
}

func (b *builder) recoverFromLog(survivors []spec.Host) {
	if len(survivors) == 0 {
		b.fail(phases.CodeUnsafe.Fault("no control plane has data of etcd", nil, "name a snapshot: --snapshot FILE"))
		return
	}
	if !slices.ContainsFunc(survivors, func(h spec.Host) bool { return damagedData(b.Facts(h)) == nil }) {
		b.fail(phases.CodeUnsafe.Fault("the data of every member that answers is damaged", b.whyDamaged(survivors),
			"name a snapshot: --snapshot FILE", "without one, see what can be saved: "+advice.On(survivors[0].Name, "hactl recover --dry-run")))
		return
	}
	reason := "its recovery was interrupted"
	if i := slices.IndexFunc(survivors, func(h spec.Host) bool { return b.Facts(h).Etcd.Recovering }); i >= 0 {
		b.lead = survivors[i]
	} else {
		b.lead = b.latest(survivors)
		log := b.Facts(b.lead).Etcd
		reason = fmt.Sprintf("its log ends last, at term %d and index %d", log.Term, log.Index)
		rehearsal := hactl(b.lead, "recover", "--dry-run").does(step.Reads, step.Rehearses)
		b.add(step.Stage{Name: "check", Pace: step.Serial}, task(b.lead, "it refuses a needless recovery", rehearsal))
	}
	stale := b.usedHosts()
	b.prepareRejoin(stale)
	b.stopMembers(stale)
	b.add(step.Stage{Name: "recover", Summary: "rebuild etcd from the data", Pace: step.Serial}, task(b.lead, reason, hactl(b.lead, "recover", "--yes").does(step.RecoversEtcd)))
	b.rejoin(stale)
}

// latest compares logs as an election does, so that no confirmed write is lost.
func (b *builder) latest(survivors []spec.Host) spec.Host {
	b.checkOneEtcd()
	usable := func(h spec.Host) bool { return b.Facts(h).Etcd.HasData && damagedData(b.Facts(h)) == nil }
	gone := where(b.Spec.Hosts, func(h spec.Host) bool {
		return h.Role == b.memberRole() && (b.Lost(h) || b.Facts(h) != nil && !h.Absent && !usable(h))
	})
	intact := where(survivors, func(h spec.Host) bool { return !b.Lost(h) && usable(h) })
	if len(intact) > len(gone) {
		b.fail(phases.CodeUnsafe.Fault("most members have their data, so etcd can regain its quorum", b.State.Unavailable,
			"see what is wrong: hactl cluster status", "repair it: "+RepairCommand, "keep lost hosts in the file, and name them in --lost"))
	}
	for _, h := range where(survivors, func(h spec.Host) bool { return !usable(h) }) {
		b.caveat("the data of " + h.Name + " is damaged, so writes that only the damaged members had are lost")
	}
	b.checkLogs(intact)
	if len(intact) == 0 {
		b.fail(phases.CodeUsage.Fault("--lost names every host that has data", nil, "leave out the one to keep"))
		return survivors[0]
	}
	return b.longestLog(intact)
}

// hasBegun reports whether an earlier run has begun this recovery, and has not reached its end.
func (b *builder) hasBegun(from Snapshot) bool {
	return slices.ContainsFunc(b.Spec.Hosts, func(h spec.Host) bool {
		return b.Facts(h) != nil && b.Facts(h).Files[UncheckedFile] == digest(from.mark())
	})
}

// finishRecovery does what an interrupted run has left after etcd got its quorum back, such as
// replacing the members that it has stopped, but not yet reset.
func (b *builder) finishRecovery(survivors []spec.Host, from Snapshot) {
	stale := where(survivors, func(h spec.Host) bool {
		f := b.Facts(h)
		return f.Etcd.ClusterID != b.Facts(b.lead).Etcd.ClusterID && (f.ResumePending || b.whyDamaged([]spec.Host{h, b.lead}) == nil)
	})
	if b.hasBegun(from) {
		isHalfReset := func(h spec.Host) bool { return !b.Facts(h).Etcd.HasData && !b.Facts(h).Unfinished }
		stale = append(stale, where(b.usedHosts(), isHalfReset)...)
	}
	switch apply := "to add or replace hosts: hactl cluster apply"; {
	case from.File != "" && !b.hasBegun(from) && (len(stale) > 0 || b.hasBegun(Snapshot{})):
		b.fail(phases.CodeUnsafe.Fault("etcd has a quorum again, so hactl does not restore this snapshot", nil,
			"to keep the current data and finish the earlier recovery, leave out --snapshot", goBackFix))
	case from.File != "" && !b.hasBegun(from) && len(b.joined(spec.ControlPlane)) > 0:
		b.fail(phases.CodeUnsafe.Fault("the cluster has a quorum, and the snapshot would replace its data",
			errors.New(from.loss(b.Facts(b.lead).Time)), goBackFix,
			"to get back only some objects: hactl help recovery.md get-back-a-single-object"))
	case len(stale) > 0:
	case b.whyDamaged(survivors) != nil:
		b.fail(phases.CodeUnsafe.Fault("etcd has a quorum, so a damaged member can get its data from the others",
			b.whyDamaged(survivors), RepairCommand))
	case len(b.joined(spec.ControlPlane)) == 0:
		b.fail(noControlPlane("etcd has a quorum, but no control plane is left"))
	case b.State.Cluster == nil: // apply would send the user back here
		b.fail(phases.CodeUnsafe.Fault("etcd has a quorum, so there is nothing to recover, but no API server works", b.State.Unavailable,
			"see what is wrong: hactl cluster status", "repair it: "+RepairCommand, "if certificates have expired: hactl cluster renew all"))
	case !b.hasBegun(from):
		if len(b.options.Lost) > 0 {
			apply += " --lost " + strings.Join(b.options.Lost, ",")
		}
		b.fail(phases.CodeUnsafe.Fault("the cluster has a quorum, so there is nothing to recover", nil, apply))
	}
	if b.hasBegun(from) {
		b.caveat("an earlier run has recovered etcd, so this one keeps its data, and only does the rest")
	}
	const leftOver = "an earlier run may have left a snapshot, which has the cluster's keys"
	b.add(step.Stage{Name: "clean up", Pace: step.Serial}, tasks(b.joined(spec.ControlPlane), leftOver,
		func(h spec.Host) []step.Step { return []step.Step{removeFile(h, snapshotPath)} })...)
	b.prepareRejoin(stale)
	b.rejoin(stale)
}

func (b *builder) stopMembers(hosts []spec.Host) {
	b.add(step.Stage{Name: "stop", Pace: step.Parallel}, tasks(hosts, "it must not serve its old data", func(h spec.Host) []step.Step {
		return []step.Step{stopNode(h)}
	})...)
}

func stopNode(h spec.Host) step.Step { return hactl(h, "node", "stop", "--yes").does(step.Stops) }

func resumeNode(h spec.Host) step.Step { return hactl(h, "node", "resume").does(step.Resumes) }

// dropTimers makes the rest of the plan set up the timers of a host again, which it loses with its member.
func (b *builder) dropTimers(h spec.Host) {
	facts := *b.Facts(h)
	facts.Snapshots = nil
	facts.Renewal = nil
	state := *b.State
	state.Hosts = maps.Clone(state.Hosts)
	state.Hosts[h.Name] = &facts
	b.State = &state
}

// usedHosts returns the hosts of etcd besides the lead that have something of the old cluster.
func (b *builder) usedHosts() []spec.Host {
	return where(b.Answering(b.memberRole()), func(h spec.Host) bool {
		return h.Name != b.lead.Name && (!b.Facts(h).Bare() || b.Facts(h).ResumePending)
	})
}

func (b *builder) outsiders() []spec.Host {
	return where(b.Present(spec.ControlPlane), func(h spec.Host) bool { return !b.members[h.Name] })
}

// prepareRejoin installs software for the version that the survivor runs, which an unfinished
// upgrade may have left behind the file's.
func (b *builder) prepareRejoin(stale []spec.Host) {
	cluster := b.Spec.Cluster
	if b.lead.Role == spec.Etcd {
		b.prepare(&cluster, nil)
		return
	}
	if version := b.Facts(b.lead).APIServerVersion; exactVersion.MatchString(version) {
		cluster.SetVersion(version)
	}
	b.prepare(&cluster, b.outsiders())
	b.balance(b.Present(spec.LoadBalancer), "it must reach the recovered control plane", where([]spec.Host{b.lead},
		func(h spec.Host) bool { return h.Absent })...)
	for _, h := range stale {
		b.members[h.Name] = false
	}
	b.members[b.lead.Name] = true
}

func (b *builder) rejoin(stale []spec.Host) {
	for _, h := range stale {
		b.dropTimers(h)
	}
	if b.lead.Role == spec.Etcd {
		b.rejoinEtcdHosts(stale)
		return
	}
	b.add(step.Stage{Name: "reset", Pace: step.Serial}, tasks(stale, isStale, func(h spec.Host) []step.Step {
		// The host is stopped. After its reset, no repeated run would see that its member is still to be removed.
		return append([]step.Step{b.forgetAfterReset(h)}, b.resetKeepingKeys(h)...)
	})...)
	joining := b.outsiders()
	b.join(&b.Spec.Cluster, joining)
	for _, h := range joining {
		if h.Address.String() == b.Endpoint.Host { // it cannot join through itself
			b.Endpoint = config.HostPort{Host: b.lead.Address.String(), Port: b.Spec.APIServer(b.lead).Port}
			b.Consequences = append(b.Consequences, "the endpoint is down until "+h.Name+", whose address it is, has joined again")
		}
	}
	b.awaitControlPlane(b.lead)
	b.scheduleSnapshots()
	b.scheduleRenewal()
}

func (b *builder) rejoinEtcdHosts(stale []spec.Host) {
	if b.Facts(b.lead).Files[view.EtcdCAKey] == "" {
		b.refuse(b.lead, "it lacks "+view.EtcdCAKey+", so no other host could join it", "copy that file to it")
	}
	b.add(step.Stage{Name: "reset", Pace: step.Serial}, tasks(stale, isStale, func(h spec.Host) []step.Step {
		return append(b.stopEtcd(h), resumeNode(h))
	})...)
	b.joinEtcd(b.lead, where(b.Present(spec.Etcd), func(h spec.Host) bool {
		return b.Facts(h).Bare() || slices.Contains(names(stale), h.Name)
	}))
	if len(b.joined(spec.ControlPlane)) == len(b.Spec.Present(spec.ControlPlane)) {
		b.awaitControlPlane(b.lead)
		b.scheduleSnapshots()
	}
}
