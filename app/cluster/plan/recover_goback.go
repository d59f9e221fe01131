package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
)

// goBackFix names the flag with which a snapshot replaces data.
const goBackFix = "to save the present data and go back to the snapshot, with an outage of the API, add: --allow-data-loss"

// goesBack reports whether the snapshot is to replace data that the hosts have, or had before an unfinished run.
func (r *recoverer) goesBack() bool {
	if !r.from.replacesData || r.Spec.Cluster.Datastore != nil {
		return false
	}
	if r.awaitsCheck(r.from) && slices.ContainsFunc(r.etcd.sides(), isUnrecorded) { // an earlier release has restored it on empty hosts
		return false
	}
	return len(r.etcd.sides()) > 0 || r.unfinished != nil && r.unfinished.Kind == history.GoingBack
}

// chooseSnapshotOverData replaces the data of all members by a snapshot.
func (r *recoverer) chooseSnapshotOverData() {
	var unlisted []string
	for name, node := range r.seen.Nodes {
		if node.ControlPlane() && !slices.Contains(names(r.Spec.Hosts), name) {
			unlisted = append(unlisted, name)
		}
	}
	if slices.Sort(unlisted); len(unlisted) > 0 {
		r.fail(faults.CodeUnsafe.Fault("the file does not list "+report.Names(unlisted, report.Most),
			errors.New("such a control plane would go on with the present data"), "add all control planes to the file"))
	}
	r.checkKubeletsFit()
	lead := r.restorer()
	if r.refused() {
		return
	}
	r.rebuildOn(lead, history.GoingBack, fromSnapshot, "the cluster goes back to the snapshot")
	r.givenUp = r.etcd.sides()
	r.DataLoss = append(r.DataLoss, r.from.loss(r.Facts(lead).Time))
	r.Consequences = append(r.Consequences, "the API is down until "+lead.Name+" has restored the snapshot")
	awaitsCheck := func(h spec.Host) bool {
		mark := r.Facts(h).Files[state.UncheckedFile]
		return mark == digest(wentBackMark) || mark == digest(earlierWentBackMark)
	}
	if r.unfinished == nil && slices.ContainsFunc(r.participants(), awaitsCheck) {
		r.Consequences = append(r.Consequences, "this restores anew; if an earlier run has left only its check, do that instead: hactl cluster apply")
	}
	r.caveat("the cluster has the settings, labels and addons of the snapshot; to see how the file differs: hactl cluster plan")
}

// restorer returns the host that restores a snapshot: the one that has begun, the one with the endpoint's address, or
// one that others can join.
func (r *recoverer) restorer() spec.Host {
	hosts := r.Present(r.memberRole())
	if len(hosts) == 0 {
		r.fail(faults.CodeUnsafe.Fault("no host of etcd that stays answers", nil, r.etcd.Silence().OneOf(r.etcd.silent())...))
		return spec.Host{}
	}
	able := where(hosts, func(h spec.Host) bool {
		f := r.Facts(h)
		if h.Role == spec.Etcd {
			return (f.Etcd.HasData || f.Etcd.Recovering) && damagedData(f) == nil && f.Files[view.EtcdCAKey] != ""
		}
		return f.Joined()
	})
	hasBegun := func(h spec.Host) bool {
		return r.unfinished != nil && r.unfinished.Lead == h.Name && (h.Role == spec.ControlPlane || !r.Facts(h).Bare())
	}
	return slices.Concat(where(hosts, hasBegun), where(able, r.ownsEndpoint), able, hosts)[0]
}

// checkKubeletsFit refuses a snapshot from before a minor upgrade. A worker's word alone does not count.
func (r *recoverer) checkKubeletsFit() {
	saved := r.from.head.KubernetesVersion
	if !view.IsExactVersion(saved) {
		return
	}
	for _, h := range r.Present(spec.ControlPlane) {
		kubelet := r.Facts(h).Kubelet.Installed
		if view.IsExactVersion(kubelet) && !kubeletunit.Fits(kubelet, saved) {
			r.fail(faults.CodeUnsafe.Fault(fmt.Sprintf("the snapshot is of Kubernetes %s, which does not work with the kubelets of %s", saved, kubelet),
				nil, "use a snapshot of "+config.Minor(kubelet), "or rebuild the cluster: hactl help recovery.md all-control-planes-are-lost"))
		}
	}
}

// rollsBack reports whether going back is abandoned, by this command or by an unfinished one.
func (r *recoverer) rollsBack() bool {
	hasBegun := r.unfinished != nil && r.unfinished.Kind == history.Rollback
	return r.options.Rollback || hasBegun && r.from.File == "" && r.etcd.oldMajority(r.unfinished) != nil
}

// chooseOldMajority abandons going back.
func (r *recoverer) chooseOldMajority() {
	run := cmp.Or(r.unfinished, r.etcd.current())
	switch {
	case run == nil:
		r.refuseRollback(run, "no recovery is unfinished, so there is nothing to roll back")
	case run.Kind != history.GoingBack && run.Kind != history.Rollback:
		r.refuseRollback(run, "only going back to a snapshot can be rolled back")
	case run.Kind == history.GoingBack && r.etcd.result(run) != nil:
		r.refuseRollback(run, "the snapshot has been restored, so a rollback would lose everything that was written since")
	case r.etcd.oldMajority(run) == nil:
		r.refuseRollback(run, "too few members have their old data to regain a quorum")
	default:
		r.unfinished = run
		r.keep(*r.etcd.oldMajority(run), history.Rollback)
		r.givenUp = where(r.givenUp, func(side split.Side) bool { return !r.Facts(r.HostNamed(side.Hosts[0])).Etcd.Recovering })
		r.continues = run.Kind == history.Rollback
		for _, h := range where(r.stale, func(h spec.Host) bool { return isRestoring(&r.Facts(h).Facts) }) {
			r.Consequences = append(r.Consequences, "what "+h.Name+" has restored is moved aside, with anything that clients have written to it")
		}
	}
}

func (r *recoverer) refuseRollback(run *history.Recovery, what string) {
	fault := faults.CodeUnsafe.Fault(what, nil)
	var fixes []faults.Action
	if r.unfinished != nil {
		fixes = append(fixes, r.etcd.finish(run))
	}
	for _, name := range r.etcd.saved(run) {
		fixes = append(fixes, faults.Say("to get the data from before the recovery back"+restoreSaved(textfile.Foreign(name), ", with its key if it has one")))
	}
	if len(fixes) == 0 {
		fixes = append(fixes, faults.Operator.Run("see which snapshots the hosts have", "hactl cluster snapshot list"))
	}
	r.fail(fault.With(fixes...))
}
