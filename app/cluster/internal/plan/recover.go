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

// recoverer plans a recovery.
type recoverer struct{ *builder }

// Recover returns the plan that leaves one etcd with a quorum: with the latest data, with that of one side of a split,
// or with that of the snapshot if it has a File. The facts must include etcd's log.
func Recover(s *spec.Spec, state *view.State, o Options, from Snapshot) (*step.Plan, error) {
	// Addons are part of the recovered data.
	withoutAddons := *s
	withoutAddons.PodNetwork, withoutAddons.Manifests, withoutAddons.Charts, withoutAddons.NetworkCharts = "", nil, nil, 0
	state = withoutMisleading(state, damageOfData(s, state))
	seen := &recoverer{newBuilder(view.New(&withoutAddons, state, view.Rebuild, o.consent()), o)}
	goesBack := seen.goesBack(from)
	sides := MembersOf(s, state).Split()
	// An interrupted restore also leaves the members of two clusters.
	endsSplit := sides != nil && !goesBack && (from.File == "" || !seen.hasBegun(from))
	if goesBack || endsSplit {
		state = withoutAPI(state)
	}
	return build(&withoutAddons, state, o, view.Rebuild, func(b *builder) {
		r := &recoverer{b}
		step.MarkRecovery(&r.Plan, from.mark())
		if from.File != "" {
			step.MarkRestore(&r.Plan)
		}
		if endsSplit && (from.File != "" || r.kept(sides) == nil) {
			r.refuseSplit(sides, from)
			return
		}
		r.checkRecoverable()
		r.refuseFullDisks()
		switch {
		case r.refused():
		case goesBack:
			r.Target = seen.Target
			r.goBack(from, where(seen.unlisted(), func(name string) bool { return seen.Nodes[name].ControlPlane() }))
		case endsSplit:
			r.keepSide(sides, *r.kept(sides))
		default:
			r.recoverOneEtcd(from)
		}
		r.prove()
		if goesBack && !r.refused() {
			r.add(step.Stage{Name: "finish", Pace: step.Serial}, task(r.lead, "the restore has ended", removeFile(r.lead, RestoredFile)))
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
func (r *recoverer) recoverOneEtcd(from Snapshot) {
	survivors := where(r.Answering(r.memberRole()), func(h spec.Host) bool { return r.Facts(h).Etcd.HasData })
	switch working := r.workingMember(survivors); {
	case r.Spec.Cluster.Datastore != nil:
		r.restoreDatastore(from)
	case working.Name != "" && !r.Facts(working).Etcd.Recovering:
		r.lead = working
		r.finishRecovery(survivors, from)
	case r.memberRole() == spec.Etcd && (from.File != "" || len(survivors) == 0):
		fixes := []string{"restore a snapshot on one of them; see: hactl help recovery.md", "then add the others: hactl cluster apply"}
		if len(MembersOf(r.Spec, r.State).sides()) > 0 {
			fixes = []string{"leave out --snapshot", goBackFix}
		}
		r.fail(phases.CodeUsage.Fault("hactl cluster recovers etcd hosts only from their own data", nil, fixes...))
	case from.File != "":
		r.restore(from, survivors)
	default:
		r.recoverFromLog(survivors)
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
func (r *recoverer) whyDamaged(hosts []spec.Host) error {
	var list []error
	for _, h := range hosts {
		if d := damagedData(r.Facts(h)); d != nil {
			list = append(list, errors.New(h.Name+": "+strings.Join(d.Evidence, "\n")))
		}
	}
	return errors.Join(list...)
}

// refuseFullDisks names a cause that a recovery would not remove, and that keeps the data intact.
func (r *recoverer) refuseFullDisks() {
	for _, h := range r.Present(r.memberRole()) {
		for _, d := range r.Facts(h).Damage {
			if d = printable(d); d.Kind == nodeinfo.KindDisk && !r.Lost(h) {
				fault := phases.CodeUnsafe.Fault(d.Thing+" is full", errors.New(strings.Join(d.Evidence, "\n")))
				r.refusals.Add(h.Name, fault.With(nodeinfo.Pair(d.Fix, d.Actions)...))
			}
		}
	}
}

// memberRole is the role of the hosts that run etcd.
func (b *builder) memberRole() spec.Role { return memberRole(b.Spec) }

// workingMember returns a host whose etcd has a quorum, or the zero value.
func (r *recoverer) workingMember(survivors []spec.Host) spec.Host {
	if r.memberRole() == spec.ControlPlane {
		return r.lead
	}
	for _, h := range survivors {
		if m := r.EtcdMember(h); m != nil && m.Error == "" {
			return h
		}
	}
	return spec.Host{}
}

func (r *recoverer) checkRecoverable() {
	if r.Spec.Cluster.Etcd.Local == nil && r.memberRole() != spec.Etcd && r.Spec.Cluster.Datastore == nil {
		r.fail(phases.CodeUsage.Fault("hactl cluster recovers only an etcd whose hosts are in the file", nil,
			"recover it on its own host; see: hactl help recovery.md"))
	}
	for _, h := range where(r.Spec.Hosts, r.Silent) {
		if h.Role == r.memberRole() && !r.Lost(h) {
			r.refusals.Add(h.Name, phases.CodeUnsafe.Fault("it may have newer data, or still serve clients",
				errors.New(r.State.Silent[h.Name]), append(r.comeBack(h), "or make sure that it stays off, and add: --lost "+h.Name)...))
		} else if !h.Absent && r.Lost(h) {
			r.note("once %s is reinstalled: hactl cluster apply --lost %[1]s; if it will not be, set absent: true for it", h.Name)
		} else if !h.Absent {
			r.note("%s does not answer; when it is back or replaced: hactl cluster apply", h.Name)
		}
	}
	if len(r.Present(spec.ControlPlane)) == 0 {
		r.fail(phases.CodeUnsafe.Fault("no control plane of the file answers", nil, "add a new one to the file"))
	}
}

func (r *recoverer) recoverFromLog(survivors []spec.Host) {
	if len(survivors) == 0 {
		r.fail(phases.CodeUnsafe.Fault("no control plane has data of etcd", nil, "name a snapshot: --snapshot FILE"))
		return
	}
	if !slices.ContainsFunc(survivors, func(h spec.Host) bool { return damagedData(r.Facts(h)) == nil }) {
		r.fail(phases.CodeUnsafe.Fault("the data of every member that answers is damaged", r.whyDamaged(survivors),
			"name a snapshot: --snapshot FILE", "without one, see what can be saved: "+advice.On(survivors[0].Name, "hactl recover --dry-run")))
		return
	}
	reason := "its recovery was interrupted"
	if i := slices.IndexFunc(survivors, func(h spec.Host) bool { return r.Facts(h).Etcd.Recovering }); i >= 0 {
		r.lead = survivors[i]
	} else {
		r.lead = r.latest(survivors)
		log := r.Facts(r.lead).Etcd
		reason = fmt.Sprintf("its log ends last, at term %d and index %d", log.Term, log.Index)
		rehearsal := hactl(r.lead, "recover", "--dry-run").does(step.Reads, step.Rehearses)
		r.add(step.Stage{Name: "check", Pace: step.Serial}, task(r.lead, "it refuses a needless recovery", rehearsal))
	}
	stale := r.usedHosts()
	r.prepareRejoin(stale)
	r.stopMembers(stale)
	r.add(step.Stage{Name: "recover", Summary: "rebuild etcd from the data", Pace: step.Serial}, task(r.lead, reason, hactl(r.lead, "recover", "--yes").does(step.RecoversEtcd)))
	r.rejoin(stale)
}

// latest compares logs as an election does, so that no confirmed write is lost.
func (r *recoverer) latest(survivors []spec.Host) spec.Host {
	r.checkOneEtcd()
	usable := func(h spec.Host) bool { return r.Facts(h).Etcd.HasData && damagedData(r.Facts(h)) == nil }
	gone := where(r.Spec.Hosts, func(h spec.Host) bool {
		return h.Role == r.memberRole() && (r.Lost(h) || r.Facts(h) != nil && !h.Absent && !usable(h))
	})
	intact := where(survivors, func(h spec.Host) bool { return !r.Lost(h) && usable(h) })
	if len(intact) > len(gone) {
		r.fail(phases.CodeUnsafe.Fault("most members have their data, so etcd can regain its quorum", r.State.Unavailable,
			"see what is wrong: hactl cluster status", "repair it: "+RepairCommand, "keep lost hosts in the file, and name them in --lost"))
	}
	for _, h := range where(survivors, func(h spec.Host) bool { return !usable(h) }) {
		r.caveat("the data of " + h.Name + " is damaged, so writes that only the damaged members had are lost")
	}
	r.checkLogs(intact)
	if len(intact) == 0 {
		r.fail(phases.CodeUsage.Fault("--lost names every host that has data", nil, "leave out the one to keep"))
		return survivors[0]
	}
	return r.longestLog(intact)
}

// hasBegun reports whether an earlier run has begun this recovery, and has not reached its end.
func (r *recoverer) hasBegun(from Snapshot) bool {
	return slices.ContainsFunc(r.Spec.Hosts, func(h spec.Host) bool {
		return r.Facts(h) != nil && r.Facts(h).Files[UncheckedFile] == digest(from.mark())
	})
}

// finishRecovery does what an interrupted run has left after etcd got its quorum back, such as
// replacing the members that it has stopped, but not yet reset.
func (r *recoverer) finishRecovery(survivors []spec.Host, from Snapshot) {
	stale := where(survivors, func(h spec.Host) bool {
		f := r.Facts(h)
		return f.Etcd.ClusterID != r.Facts(r.lead).Etcd.ClusterID && (f.ResumePending || r.whyDamaged([]spec.Host{h, r.lead}) == nil)
	})
	if r.hasBegun(from) {
		isHalfReset := func(h spec.Host) bool { return !r.Facts(h).Etcd.HasData && !r.Facts(h).Unfinished }
		stale = append(stale, where(r.usedHosts(), isHalfReset)...)
	}
	switch apply := "to add or replace hosts: hactl cluster apply"; {
	case from.File != "" && !r.hasBegun(from) && (len(stale) > 0 || r.hasBegun(Snapshot{})):
		r.fail(phases.CodeUnsafe.Fault("etcd has a quorum again, so hactl does not restore this snapshot", nil,
			"to keep the current data and finish the earlier recovery, leave out --snapshot", goBackFix))
	case from.File != "" && !r.hasBegun(from) && len(r.joined(spec.ControlPlane)) > 0:
		r.fail(phases.CodeUnsafe.Fault("the cluster has a quorum, and the snapshot would replace its data",
			errors.New(from.loss(r.Facts(r.lead).Time)), goBackFix,
			"to get back only some objects: hactl help recovery.md get-back-a-single-object"))
	case len(stale) > 0:
	case r.whyDamaged(survivors) != nil:
		r.fail(phases.CodeUnsafe.Fault("etcd has a quorum, so a damaged member can get its data from the others",
			r.whyDamaged(survivors), RepairCommand))
	case len(r.joined(spec.ControlPlane)) == 0:
		r.fail(noControlPlane("etcd has a quorum, but no control plane is left"))
	case r.State.Cluster == nil: // apply would send the user back here
		r.fail(phases.CodeUnsafe.Fault("etcd has a quorum, so there is nothing to recover, but no API server works", r.State.Unavailable,
			"see what is wrong: hactl cluster status", "repair it: "+RepairCommand, "if certificates have expired: hactl cluster renew all"))
	case !r.hasBegun(from):
		if len(r.options.Lost) > 0 {
			apply += " --lost " + strings.Join(r.options.Lost, ",")
		}
		r.fail(phases.CodeUnsafe.Fault("the cluster has a quorum, so there is nothing to recover", nil, apply))
	}
	if r.hasBegun(from) {
		r.caveat("an earlier run has recovered etcd, so this one keeps its data, and only does the rest")
	}
	const leftOver = "an earlier run may have left a snapshot, which has the cluster's keys"
	r.add(step.Stage{Name: "clean up", Pace: step.Serial}, tasks(r.joined(spec.ControlPlane), leftOver,
		func(h spec.Host) []step.Step { return []step.Step{removeFile(h, snapshotPath)} })...)
	r.prepareRejoin(stale)
	r.rejoin(stale)
}

func (r *recoverer) stopMembers(hosts []spec.Host) {
	r.add(step.Stage{Name: "stop", Pace: step.Parallel}, tasks(hosts, "it must not serve its old data", func(h spec.Host) []step.Step {
		return []step.Step{stopNode(h)}
	})...)
}

func stopNode(h spec.Host) step.Step { return hactl(h, "node", "stop", "--yes").does(step.Stops) }

func resumeNode(h spec.Host) step.Step { return hactl(h, "node", "resume").does(step.Resumes) }

// dropTimers makes the rest of the plan set up the timers of a host again, which it loses with its member.
func (r *recoverer) dropTimers(h spec.Host) {
	facts := *r.Facts(h)
	facts.Snapshots = nil
	facts.Renewal = nil
	state := *r.State
	state.Hosts = maps.Clone(state.Hosts)
	state.Hosts[h.Name] = &facts
	r.State = &state
}

// usedHosts returns the hosts of etcd besides the lead that have something of the old cluster.
func (r *recoverer) usedHosts() []spec.Host {
	return where(r.Answering(r.memberRole()), func(h spec.Host) bool {
		return h.Name != r.lead.Name && (!r.Facts(h).Bare() || r.Facts(h).ResumePending)
	})
}

func (r *recoverer) outsiders() []spec.Host {
	return where(r.Present(spec.ControlPlane), func(h spec.Host) bool { return !r.members[h.Name] })
}

// prepareRejoin installs software for the version that the survivor runs, which an unfinished
// upgrade may have left behind the file's.
func (r *recoverer) prepareRejoin(stale []spec.Host) {
	cluster := r.Spec.Cluster
	if r.lead.Role == spec.Etcd {
		r.prepare(&cluster, nil)
		return
	}
	if version := r.Facts(r.lead).APIServerVersion; exactVersion.MatchString(version) {
		cluster.SetVersion(version)
	}
	r.prepare(&cluster, r.outsiders())
	r.balance(r.Present(spec.LoadBalancer), "it must reach the recovered control plane", where([]spec.Host{r.lead},
		func(h spec.Host) bool { return h.Absent })...)
	for _, h := range stale {
		r.members[h.Name] = false
	}
	r.members[r.lead.Name] = true
}

func (r *recoverer) rejoin(stale []spec.Host) {
	for _, h := range stale {
		r.dropTimers(h)
	}
	if r.lead.Role == spec.Etcd {
		r.rejoinEtcdHosts(stale)
		return
	}
	r.add(step.Stage{Name: "reset", Pace: step.Serial}, tasks(stale, isStale, func(h spec.Host) []step.Step {
		// The host is stopped. After its reset, no repeated run would see that its member is still to be removed.
		return append([]step.Step{r.forgetAfterReset(h)}, r.resetKeepingKeys(h)...)
	})...)
	joining := r.outsiders()
	r.join(&r.Spec.Cluster, joining)
	for _, h := range joining {
		if h.Address.String() == r.Endpoint.Host { // it cannot join through itself
			r.Endpoint = config.HostPort{Host: r.lead.Address.String(), Port: r.Spec.APIServer(r.lead).Port}
			r.Consequences = append(r.Consequences, "the endpoint is down until "+h.Name+", whose address it is, has joined again")
		}
	}
	r.awaitControlPlane(r.lead)
	r.scheduleSnapshots()
	r.scheduleRenewal()
}

func (r *recoverer) rejoinEtcdHosts(stale []spec.Host) {
	if r.Facts(r.lead).Files[view.EtcdCAKey] == "" {
		r.refuse(r.lead, "it lacks "+view.EtcdCAKey+", so no other host could join it", "copy that file to it")
	}
	r.add(step.Stage{Name: "reset", Pace: step.Serial}, tasks(stale, isStale, func(h spec.Host) []step.Step {
		return append(r.stopEtcd(h), resumeNode(h))
	})...)
	r.joinEtcd(r.lead, where(r.Present(spec.Etcd), func(h spec.Host) bool {
		return r.Facts(h).Bare() || slices.Contains(names(stale), h.Name)
	}))
	if len(r.joined(spec.ControlPlane)) == len(r.Spec.Present(spec.ControlPlane)) {
		r.awaitControlPlane(r.lead)
		r.scheduleSnapshots()
	}
}
