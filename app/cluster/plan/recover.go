package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
)

// recoverer plans a recovery. All kinds have the stages of its method plan; they differ in the choice that comes first.
type recoverer struct {
	*builder
	from Snapshot
	// seen has what the API says, even if the plan must not depend on that.
	seen *view.View
	etcd Members
	// unfinished is the recovery that an earlier run has left, or nil.
	unfinished *history.Recovery
	// plain are the workers that have only told which nodes they are, and that stay.
	plain []spec.Host
	// reached are the machines that answer as nodes, including all plain ones, but none that the plan leaves alone.
	reached []spec.Host

	choice
	// stopsLead says that the lead is stopped for its save, although it rebuilds in place.
	stopsLead bool
	// run is what the hosts are told of this recovery.
	run history.Recovery
}

// choice says which data a recovery keeps, and what becomes of the members. The builder's lead has that data, or gets it.
type choice struct {
	kind history.RecoveryKind
	// rebuild says how the lead makes a new etcd, and reason why it is the lead.
	rebuild method
	reason  string
	// kept is the side that goes on if there is no rebuild.
	kept split.Side
	// givenUp are the sides whose data ends, and stale the hosts besides the lead that are reset.
	givenUp []split.Side
	stale   []spec.Host
	// continues says that this is the unfinished recovery, and not one that takes its place.
	continues bool
}

// method is a way to make a new etcd.
type method int

const (
	noRebuild method = iota
	fromLog          // with the lead's data, unless its cluster has a quorum
	fromSide         // with the lead's data, whatever other clusters answer
	fromSnapshot
)

// saves reports whether the plan has the stage that saves a side.
func (r *recoverer) saves(side split.Side) bool {
	switch r.kind {
	case history.LostQuorum: // the other members have only a beginning of the log that is kept
		return false
	case history.LostData: // what the hosts had is damaged
		return r.hasReturned(side)
	}
	return true
}

// Recover returns the plan that leaves one etcd with a quorum: with the latest data, with that of one side of a split,
// or with that of the snapshot if it has a File. The facts must include etcd's log.
func Recover(s *spec.Spec, state *view.State, o Options, from Snapshot) (*step.Plan, error) {
	// Addons are part of the recovered data.
	withoutAddons := *s
	withoutAddons.PodNetwork, withoutAddons.Manifests, withoutAddons.Charts, withoutAddons.NetworkCharts = "", nil, nil, 0
	state = withoutMisleading(s, state, damageOfData(s, state))
	seen := newBuilder(view.New(&withoutAddons, state, view.Rebuild, o.consent()), o)
	etcd := MembersOf(s, state)
	if etcd.Split() != nil || from.replacesData && s.Cluster.Datastore == nil || o.Rollback {
		state = withoutAPI(state)
	}
	return build(&withoutAddons, state, o, view.Rebuild, func(b *builder) {
		r := &recoverer{builder: b, from: from, seen: seen.View, etcd: etcd, unfinished: etcd.Unfinished()}
		if etcd.Split() == nil {
			r.Target = seen.Target
		}
		r.plan()
	})
}

func (r *recoverer) plan() {
	r.setPlainAside()
	if r.choose(); r.refused() {
		return
	}
	if r.checkStored(); r.refused() {
		return
	}
	r.describeRun()
	r.describeLostPods()
	r.describeUnreached()
	r.describeUndoneSettings()
	r.rehearse()
	r.holdStored()
	r.surveyAtRest()
	r.prepareRejoin()
	r.rehearseWithSoftware()
	r.stopAndSave()
	r.loadDatabase()
	r.endPods()
	r.restartServers()
	r.releaseKubelets()
	r.rebuildEtcd()
	if r.endpointOwner() == nil {
		r.reconnect()
		r.rejoin()
	} else { // no kubelet would start again what is stopped while the endpoint is down
		r.rejoin()
		r.reconnect()
	}
	r.finish()
	r.takeBundledFlannel()
	r.awaitPlanesOfEtcdHosts()
	r.followRestoredPolicies()
	r.setUpTimers()
	r.labelNewNodes()
	r.prove()
}

// setPlainAside keeps the workers without hactl out of all stages but the one that reconnects them.
func (r *recoverer) setPlainAside() {
	r.reached = where(r.Answering(spec.ControlPlane, spec.Worker), func(h spec.Host) bool { return spec.Role(r.Facts(h).Role).IsNode() })
	plain := where(r.Answering(spec.Worker), func(h spec.Host) bool { return r.Facts(h).Plain })
	r.plain = where(plain, func(h spec.Host) bool { return r.members[h.Name] && !h.Absent })
	r.setLeft(plain...)
	for _, h := range plain {
		r.caveat(h.Name + " lacks this version of hactl, so it is not checked; afterwards: hactl cluster apply")
	}
	r.View = r.Without(names(plain))
}

// withoutAPI leaves out what a single control plane or member says of the cluster, for a plan that must not depend
// on which of them was asked.
func withoutAPI(state *view.State) *view.State {
	rest := *state
	rest.Cluster = nil
	rest.Etcd = nil
	return &rest
}

// rehearse lets the lead refuse while all hosts are as they were.
func (r *recoverer) rehearse() {
	switch {
	case r.rebuild == noRebuild:
	case r.rebuild == fromSnapshot && r.lead.Role == spec.Etcd:
		r.rehearseInPlace()
	case r.rebuild == fromSnapshot:
		r.rehearseRestore()
	case !r.Facts(r.lead).Etcd.Recovering: // its first run was rehearsed
		rehearsal := r.recoverFromLog("--dry-run").does(step.Reads, step.Rehearses).With("--rehearse")
		r.add(step.Stage{Name: "check", Pace: step.Serial}, task(r.lead, "it refuses data that is unusable, or needs no recovery", rehearsal))
	}
}

func (r *recoverer) recoverFromLog(mode string) draft {
	if r.rebuild == fromSide {
		return hactl(r.lead, "recover", mode, "--force-new-cluster")
	}
	return hactl(r.lead, "recover", mode)
}

// stopAndSave saves a side that accepts writes while it runs, so that a failed save harms nothing. Any other is saved
// afterwards: a member that has started without a quorum serves no client, and locks its database.
func (r *recoverer) stopAndSave() {
	r.saveSides(where(r.givenUp, func(side split.Side) bool { return side.Quorum }))
	r.begin()
	r.endPodsOfRivals()
	if r.kind != history.LostQuorum { // there, endPods finds out whether that is needed
		r.add(step.Stage{Name: "stop", Pace: step.Parallel}, tasks(r.stoppedPlanes(), "it must not use the old data", stopSteps)...)
	}
	r.add(step.Stage{Name: "stop", Pace: step.Parallel}, tasks(r.stoppedMembers(), "it must not serve its old data", stopSteps)...)
	if r.saveSides(where(r.givenUp, func(side split.Side) bool { return !side.Quorum })) {
		r.add(step.Stage{Name: "record", Pace: step.Parallel}, tasks(r.informed(), "the saved data has a name", r.writeRun)...)
	}
	r.recordChoice()
}

func stopSteps(h spec.Host) []step.Step { return []step.Step{stopNode(h)} }

func resumeSteps(h spec.Host) []step.Step { return []step.Step{resumeNode(h)} }

func stopNode(h spec.Host) step.Step {
	return hactl(h, "node", "stop", "--yes", "--for-recovery").does(step.Stops)
}

func resumeNode(h spec.Host) step.Step { return hactl(h, "node", "resume").does(step.Resumes) }

// stopsPlanes reports whether the control planes stop until their etcd hosts serve the chosen data. An API server without
// etcd still answers from its cache.
func (r *recoverer) stopsPlanes() bool {
	servesThroughout := r.rebuild == noRebuild && r.kept.Quorum
	return r.lead.Role == spec.Etcd && !servesThroughout
}

// stoppedPlanes returns the control planes that stop for that.
func (r *recoverer) stoppedPlanes() []spec.Host {
	if !r.stopsPlanes() {
		return nil
	}
	return where(r.Answering(spec.ControlPlane), func(h spec.Host) bool { return !r.Facts(h).Bare() })
}

// stoppedMembers returns the hosts of etcd that stop before the rebuild. One that rebuilds in place stops by itself.
func (r *recoverer) stoppedMembers() []spec.Host {
	if r.resetsLead() {
		return append([]spec.Host{r.lead}, r.stale...)
	}
	return r.stale
}

// rebuildEtcd ends with an etcd that has the chosen data and a quorum, and with API servers that use it.
func (r *recoverer) rebuildEtcd() {
	switch r.rebuild {
	case noRebuild:
	case fromSnapshot:
		r.restore()
	default:
		r.add(step.Stage{Name: "recover", Summary: "rebuild etcd from the data", Pace: step.Serial},
			task(r.lead, r.reason, r.recoverFromLog("--yes").does(step.RecoversEtcd)))
	}
	if r.from.File != "" || r.unfinished != nil {
		r.add(step.Stage{Name: "clean up", Pace: step.Parallel, OnFailure: step.CleanUp, WayOn: []string{RunAgain}},
			tasks(r.snapshotHolders(), "a snapshot has the cluster's keys", func(h spec.Host) []step.Step {
				return []step.Step{removeFile(h, snapshotPath)}
			})...)
	}
	// Each waits for a quorum, so they start together.
	r.add(step.Stage{Name: "start", Pace: step.Parallel}, tasks(r.pausedMembers(), "it has the data that is kept", resumeSteps)...)
	planes := tasks(r.pausedPlanes(), "etcd is back", resumeSteps)
	for i, h := range r.pausedPlanes() {
		if r.kind == history.LostQuorum && !r.isPaused(h) {
			planes[i].If = step.IfAnyStrays
			planes[i].Reason = "if it was stopped: etcd is back"
		}
	}
	r.add(step.Stage{Name: "start", Pace: step.Parallel}, r.sparingBroken(planes, isNotResumed)...)
}

// pausedMembers returns the hosts with the chosen data that this run or an earlier one stops.
func (r *recoverer) pausedMembers() []spec.Host {
	switch {
	case r.rebuild == noRebuild:
		return where(r.hostsOf(r.kept), r.isPaused)
	case !r.resetsLead() && (r.stopsLead || r.Facts(r.lead).ResumePending):
		return []spec.Host{r.lead}
	}
	return nil
}

// pausedPlanes returns the control planes of etcd hosts that this run or an earlier one stops.
func (r *recoverer) pausedPlanes() []spec.Host {
	if r.lead.Role != spec.Etcd {
		return nil
	}
	return where(r.joined(spec.ControlPlane), func(h spec.Host) bool { return r.stopsPlanes() || r.isPaused(h) })
}

// isPaused reports whether an earlier run has stopped a host.
func (r *recoverer) isPaused(h spec.Host) bool {
	return r.unfinished != nil && r.Facts(h).ResumePending
}

// snapshotHolders returns the hosts to which this run or an earlier one may have sent a snapshot.
func (r *recoverer) snapshotHolders() []spec.Host {
	if r.unfinished == nil {
		return []spec.Host{r.lead}
	}
	return r.informed()
}
