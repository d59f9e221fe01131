package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/cluster/spec"
	"github.com/hactl/hactl/phases"
)

const snapshotPath = "/var/lib/hactl/recover.snapshot"

// Snapshot is a local snapshot to recover from.
type Snapshot struct {
	File string
	// KeyFlag is the flag of hactl recover that reads Key; "" for a snapshot that is not encrypted.
	KeyFlag string
	Key     []byte
}

// Recover returns the plan that brings back a stacked etcd without a quorum: from the control
// plane with the latest data, or from the snapshot if it has a File. The facts must include etcd's log.
func Recover(s *spec.Spec, state *State, o Options, from Snapshot) (*Plan, error) {
	// Addons are part of the recovered data.
	withoutAddons := *s
	withoutAddons.PodNetwork, withoutAddons.Manifests = "", nil
	return build(&withoutAddons, state, o, func(b *builder) {
		survivors := where(b.answering(spec.ControlPlane), func(h spec.Host) bool { return b.facts(h).Etcd.HasData })
		b.checkRecoverable()
		switch {
		case b.refused():
		case state.Cluster != nil && !b.facts(b.lead).Etcd.Recovering:
			b.finishRecovery(survivors)
		case from.File != "":
			b.restore(from, survivors)
		default:
			b.recoverFromLog(survivors)
		}
	})
}

func (b *builder) checkRecoverable() {
	if b.spec.Cluster.Etcd.Local == nil || b.spec.Cluster.Datastore != nil {
		b.fail(phases.CodeUsage.Fault("hactl cluster recovers only a stacked etcd", nil,
			"run hactl recover on the host, as docs/recovery.md describes"))
	}
	for _, h := range where(b.spec.Hosts, b.silent) {
		if h.Role == spec.ControlPlane && !b.lost(h) {
			b.refusals.Add(h.Name, phases.CodeUnsafe.Fault("it may have newer data, or still serve clients",
				errors.New(b.state.Silent[h.Name]), "bring it back", "or make sure that it stays off, and add: --lost "+h.Name))
		} else if !h.Absent {
			b.note("%s does not answer; when it is back or replaced: hactl cluster apply", h.Name)
		}
	}
	if len(b.present(spec.ControlPlane)) == 0 {
		b.fail(phases.CodeUnsafe.Fault("no control plane of the file answers", nil, "add a new one to the file"))
	}
}

func (b *builder) recoverFromLog(survivors []spec.Host) {
	if len(survivors) == 0 {
		b.fail(phases.CodeUnsafe.Fault("no control plane has data of etcd", nil, "name a snapshot: --snapshot FILE"))
		return
	}
	reason := "its recovery was interrupted"
	if i := slices.IndexFunc(survivors, func(h spec.Host) bool { return b.facts(h).Etcd.Recovering }); i >= 0 {
		b.lead = survivors[i]
	} else {
		b.lead = b.latest(survivors)
		log := b.facts(b.lead).Etcd
		reason = fmt.Sprintf("its log ends last, at term %d and index %d", log.Term, log.Index)
		b.add(Stage{Name: "check", Pace: Serial}, task(b.lead, "it refuses a needless recovery", hactl(b.lead, "recover", "--dry-run")))
	}
	stale := b.usedPlanes()
	b.prepareRejoin(stale)
	b.add(Stage{Name: "stop", Pace: Parallel}, tasks(stale, "it must not serve its old data", func(h spec.Host) []Step {
		return []Step{hactl(h, "node", "stop", "--yes")}
	})...)
	b.add(Stage{Name: "recover", Pace: Serial}, task(b.lead, reason, hactl(b.lead, "recover", "--yes")))
	b.rejoin(stale)
}

// latest compares logs as an election does, so that no confirmed write is lost.
func (b *builder) latest(survivors []spec.Host) spec.Host {
	b.checkOneEtcd()
	gone := where(b.spec.Hosts, func(h spec.Host) bool {
		return h.Role == spec.ControlPlane && (b.lost(h) || b.facts(h) != nil && !h.Absent && !b.facts(h).Etcd.HasData)
	})
	intact := where(survivors, func(h spec.Host) bool { return !b.lost(h) })
	if len(intact) > len(gone) {
		b.fail(phases.CodeUnsafe.Fault("most control planes have their data, so etcd can regain its quorum", b.state.Unavailable,
			"see what is wrong: hactl cluster status", "keep lost control planes in the file, and name them in --lost"))
	}
	for _, h := range intact {
		if b.facts(h).Etcd.Index == 0 {
			b.refuse(h, "the end of its etcd log cannot be read", "to give up its data: --lost "+h.Name)
		}
	}
	if len(intact) == 0 {
		b.fail(phases.CodeUsage.Fault("--lost names every control plane that has data", nil, "leave out the one to keep"))
		return survivors[0]
	}
	return slices.MaxFunc(intact, func(x, y spec.Host) int {
		p, q := b.facts(x).Etcd, b.facts(y).Etcd
		return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
	})
}

// finishRecovery replaces the members that an interrupted run has stopped, but not yet reset.
func (b *builder) finishRecovery(survivors []spec.Host) {
	stale := where(survivors, func(h spec.Host) bool { return b.facts(h).Etcd.ClusterID != b.facts(b.lead).Etcd.ClusterID })
	if len(stale) == 0 {
		b.fail(phases.CodeUnsafe.Fault("the cluster has a quorum, so there is nothing to recover", nil,
			"to add or replace control planes: hactl cluster apply"))
	}
	for _, h := range stale {
		if !b.facts(h).ResumePending && !b.lost(h) {
			b.refuse(h, "it has another etcd than "+b.lead.Name+", which works", "to give up its data: --lost "+h.Name)
		}
	}
	b.prepareRejoin(stale)
	b.rejoin(stale)
}

func (b *builder) restore(from Snapshot, survivors []spec.Host) {
	b.lead = b.present(spec.ControlPlane)[0]
	for _, h := range survivors {
		if f := b.facts(h); h.Name != b.lead.Name || f.Joined() && !f.Etcd.Recovering {
			b.refuse(h, "it has data of etcd, which may be newer than the snapshot",
				"leave out --snapshot, or first run there: hactl reset --force")
		}
	}
	restore := hactl(b.lead, "recover", "--yes", "--snapshot", snapshotPath,
		"--node-name", b.lead.Name, "--apiserver-advertise-address", b.lead.Address.String())
	if from.KeyFlag != "" {
		restore.Command, restore.Input = append(restore.Command, from.KeyFlag, "-"), from.Key
	}
	stale := b.usedPlanes()
	b.prepareRejoin(stale)
	b.add(Stage{Name: "restore", Pace: Serial}, task(b.lead, "no control plane has data",
		Step{Host: b.lead.Name, Action: Upload, Source: from.File, Path: snapshotPath}, restore))
	b.add(Stage{Name: "clean up", Pace: Serial, OnFailure: CleanUp},
		task(b.lead, "the snapshot has the cluster's keys", command(b.lead, "rm", "-f", snapshotPath)))
	b.rejoin(stale)
}

// usedPlanes returns the control planes besides the lead that have something of the old cluster.
func (b *builder) usedPlanes() []spec.Host {
	return where(b.answering(spec.ControlPlane), func(h spec.Host) bool { return h.Name != b.lead.Name && !b.facts(h).bare() })
}

func (b *builder) outsiders() []spec.Host {
	return where(b.present(spec.ControlPlane), func(h spec.Host) bool { return !b.members[h.Name] })
}

// prepareRejoin installs software for the version that the survivor runs, which an unfinished
// upgrade may have left behind the file's.
func (b *builder) prepareRejoin(stale []spec.Host) {
	cluster := b.spec.Cluster
	if version := b.facts(b.lead).APIServerVersion; exactVersion.MatchString(version) {
		cluster.SetVersion(version)
	}
	b.prepare(&cluster, b.outsiders())
	b.balance(b.present(spec.LoadBalancer), "it must reach the recovered control plane", where([]spec.Host{b.lead},
		func(h spec.Host) bool { return h.Absent })...)
	for _, h := range stale {
		b.members[h.Name] = false
	}
	b.members[b.lead.Name] = true
}

func (b *builder) rejoin(stale []spec.Host) {
	b.add(Stage{Name: "reset", Pace: Serial}, tasks(stale, "its member belongs to the old etcd", func(h spec.Host) []Step {
		return []Step{hactl(h, "reset", "--force"), b.forgetAfterReset(h)}
	})...)
	b.join(&b.spec.Cluster, b.outsiders())
	b.awaitControlPlane(b.lead)
}
