package plan

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
)

// RunAgain is the usual way on after a failure.
const RunAgain = "to continue, run the same hactl cluster command again"

// describeRun fills in what the hosts are told, and what the check needs to know.
func (r *recoverer) describeRun() {
	run := history.Recovery{Kind: r.kind, Began: r.Facts(r.lead).Time.UTC(), Lead: r.lead.Name, Hosts: names(r.informed())}
	run.Before = r.etcd.inUse(r.unfinished)
	run.Listed = names(r.etcd.hosts())
	for _, side := range r.etcd.sides() {
		run.Replaces = append(run.Replaces, side.ClusterID)
		run.Voters = max(run.Voters, side.Voters)
	}
	run.Voters = cmp.Or(run.Voters, len(r.Spec.Present(r.memberRole())))
	if r.from.File != "" {
		run.Snapshot = r.from.SHA256
		run.Arguments = r.from.arguments()
	}
	if r.from.Stored != nil {
		run.Stored = r.from.File
	}
	if earlier := r.unfinished; earlier != nil {
		run.Replaces = append(run.Replaces, earlier.Replaces...)
		run.Saved = slices.Clone(earlier.Saved)
		// A new choice must be the later one, whatever the clocks of two leads say.
		if !run.Began.After(earlier.Began) {
			run.Began = earlier.Began.Add(time.Second)
		}
		if !earlier.Began.IsZero() && (r.continues || r.kind == history.Rollback) {
			run.Voters = earlier.Voters
		}
		if !earlier.Began.IsZero() && r.continues {
			run.Began = earlier.Began
			run.Before = earlier.Before
			run.Made = earlier.Made
		}
		if result := r.etcd.result(earlier); earlier.Began.IsZero() && r.continues && result != nil {
			run.Made = result.ClusterID
		}
		// If the file fails to reach a further host, that must not look as if the recovery had ended.
		if told := where(r.informed(), func(h spec.Host) bool { return r.Facts(h).Recovery != nil }); len(told) > 0 {
			run.Hosts = names(told)
		}
		if r.continues && r.from.File == "" && r.rebuild == noRebuild {
			run.Snapshot = earlier.Snapshot
			run.Arguments = earlier.Arguments
			run.Stored = earlier.Stored
		}
	}
	slices.Sort(run.Replaces)
	run.Replaces = slices.Compact(run.Replaces)
	r.run = run

	step.SetRecoveryMark(&r.Plan, r.from.mark())
	switch {
	case r.kind != history.GoingBack:
	case r.unfinished != nil && r.unfinished.Began.IsZero(): // until the record, nothing else shows that recovery
		step.SetRecoveryMark(&r.Plan, earlierWentBackMark)
	default:
		step.SetRecoveryMark(&r.Plan, wentBackMark)
	}
	if r.restores() {
		step.SetRestores(&r.Plan)
	}
}

// restores reports whether the chosen data comes from a snapshot.
func (r *recoverer) restores() bool {
	return slices.Contains([]history.RecoveryKind{history.LostData, history.LostDatabase, history.GoingBack}, r.kind)
}

// participants returns the hosts whose marks of a recovery count. A worker's do not.
func (r *recoverer) participants() []spec.Host { return r.Answering(spec.ControlPlane, spec.Etcd) }

// informed returns the hosts that are told of a recovery. A broken one that it would not touch must not stop it.
func (r *recoverer) informed() []spec.Host {
	return where(r.participants(), func(h spec.Host) bool {
		return h.Role == r.memberRole() || r.rebuild == fromSnapshot || r.Facts(h).Recovery != nil
	})
}

// begin makes the recovery an unfinished operation.
func (r *recoverer) begin() {
	stage := step.Stage{Name: "record", Pace: step.Parallel, WayOn: []string{RunAgain}}
	if r.kind == history.GoingBack && r.rebuild == fromSnapshot && r.couldRollBack() {
		stage.WayOn = append(stage.WayOn, rollBackText+": "+rollBackCommand+lostFlag(r.etcd.silent()))
	}
	r.add(stage, tasks(r.informed(), "a later command must know of this recovery", r.writeRun)...)
}

// recordChoice gives the members the records that any of them has. A rebuild adds its own; for a side that is kept as
// it is, this does.
func (r *recoverer) recordChoice() {
	records := r.etcd.records()
	isRecorded := isMadeBy(r.kept, &r.run)
	isChoice := r.unfinished != nil || len(r.givenUp) > 0
	if r.kept.ClusterID != "" && isChoice && !isRecorded {
		kept := history.RecoveryRecord{ClusterID: r.kept.ClusterID, Time: records.Next(r.Facts(r.lead).Time), Member: r.lead.Name}
		records = records.With(history.Completed(kept, &r.run))
	}
	r.add(step.Stage{Name: "record", Pace: step.Parallel}, r.spreadRecords(records, "it must know which data was chosen")...)
}

// couldRollBack reports whether most members keep their data while the lead restores.
func (r *recoverer) couldRollBack() bool {
	return slices.ContainsFunc(r.givenUp, func(side split.Side) bool {
		others := where(side.Hosts, func(host string) bool { return host != r.lead.Name })
		return side.ClusterID == r.run.Before && 2*len(others) > cmp.Or(side.Voters, r.run.Voters)
	})
}

func (r *recoverer) writeRun(h spec.Host) []step.Step {
	return []step.Step{writeFile(h, history.RecoveryFile, r.encoded(json.Marshal(r.run)))}
}

func removeRun(h spec.Host) []step.Step {
	return []step.Step{command(h, "rm", "-f", history.RecoveryFile, RestoredFile, history.HeldSnapshot).does(step.WritesFiles)}
}

// recordLeftOut notes without which control planes a database has been restored. With etcd, the rebuild leaves a record.
func (r *recoverer) recordLeftOut() {
	lost := where(r.etcd.hosts(), r.Silent)
	if r.kind != history.LostDatabase || len(lost) == 0 {
		return
	}
	records := r.etcd.records()
	at := records.Next(r.Facts(r.lead).Time)
	records = records.With(history.RecoveryRecord{ClusterID: history.DatabaseID, Time: at, GivenUp: names(lost)})
	r.add(step.Stage{Name: "record", Pace: step.Parallel}, r.spreadRecords(records, "it must know which hosts were given up")...)
}

// tellPlanes gives the control planes the record of a rebuild on an etcd host, which may fall silent like the others.
func (r *recoverer) tellPlanes() {
	if r.lead.Role != spec.Etcd || r.rebuild == noRebuild {
		return
	}
	list := tasks(r.joined(spec.ControlPlane), "it must know which etcd hosts were replaced", func(h spec.Host) []step.Step {
		s := copyFile(r.lead, history.HistoryFile, h, history.HistoryFile)
		s.Optional = true
		return []step.Step{s}
	})
	r.add(step.Stage{Name: "record", Pace: step.Parallel}, list...)
}

// finish ends the unfinished operation. What follows needs no recovery, and the same command might restore again.
func (r *recoverer) finish() {
	r.recordLeftOut()
	r.tellPlanes()
	wayOn := []string{"the members have rejoined, so do not repeat the recovery; to go on: hactl cluster apply"}
	r.add(step.Stage{Name: "finish", Pace: step.Parallel, WayOn: wayOn}, tasks(r.informed(), "the members have rejoined", removeRun)...)
}
