package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// rival is a snapshot that has later writes than a member.
type rival struct {
	snapshot.Head
	name string
	// fix restores it.
	fix faults.Action
}

// weighSurvivor says what a rebuild from a member without a quorum loses, and refuses it if a snapshot would lose less.
func (r *recoverer) weighSurvivor() {
	rebuilds := r.rebuild == fromLog || r.rebuild == fromSide
	own := r.Facts(r.lead).Etcd
	isRebuilding := rebuilds && own.Recovering
	hasRebuilt := r.rebuild == noRebuild && r.continues && r.kind == history.LostQuorum
	if isRebuilding || hasRebuilt {
		r.tellLoss("an earlier run has chosen the data of one member; any writes that it has missed are lost")
		return
	}
	if !rebuilds || own.Quorum {
		return
	}
	newer := r.storedRivals(r.lead)
	isChosen := r.options.AllowOlderData || r.continues
	if len(newer) > 0 && !isChosen {
		r.refuseOlderData(r.lead, newer)
		return
	}
	r.tellLoss(r.describeEnd(r.lead))
	if len(newer) > 0 {
		r.tellLoss("the snapshot " + newer[0].name + " has some of these writes, and is not used")
	}
	r.describeLongerLogs()
	r.describeLacking(own.Extent)
	r.noteUncompared()
}

// tellLoss adds a line to the plan's warnings, and to the result.
func (r *recoverer) tellLoss(line string) {
	r.Consequences = append(r.Consequences, line)
	r.Caveats = append(r.Caveats, line)
}

func (r *recoverer) describeEnd(h spec.Host) string {
	f := r.Facts(h)
	if f.Etcd.Extent == nil || f.Etcd.Extent.End.IsZero() {
		return "hactl cannot tell when the data of " + h.Name + " ends; any writes that it has missed are lost"
	}
	end := f.Etcd.Extent.End
	return fmt.Sprintf("the data of %s ends at about %s, %s ago; any later writes are lost",
		h.Name, end.UTC().Format(time.RFC3339), duration.HumanDuration(max(f.Time.Sub(end), 0)))
}

// describeLongerLogs names the members that are named in --lost although they answer, and have more than the lead.
func (r *recoverer) describeLongerLogs() {
	own := r.Facts(r.lead).Etcd
	for _, h := range where(r.stale, r.Lost) {
		other := r.Facts(h).Etcd
		if other.ClusterID == own.ClusterID && damagedData(r.Facts(h)) == nil && compareLogs(other, own) > 0 {
			r.tellLoss(h.Name + " has a longer log than " + r.lead.Name + ", which is given up because --lost names it")
		}
	}
}

// describeLacking names what the nodes know and the data lacks. Workers could make that up, so it decides nothing.
func (r *recoverer) describeLacking(data *nodeinfo.Extent) {
	if data == nil || len(data.Nodes) == 0 { // the API servers may use another prefix
		return
	}
	var nodes, pods []string
	for _, h := range r.seen.Answering(spec.ControlPlane, spec.Worker) {
		f := r.seen.Facts(h)
		if f.Joined() && !slices.Contains(data.Nodes, h.Name) {
			nodes = append(nodes, h.Name)
		}
		pods = append(pods, where(f.Pods, func(pod string) bool {
			_, found := slices.BinarySearch(data.Pods, pod)
			return !found
		})...)
	}
	if len(nodes) > 0 {
		r.tellLoss("nodes that are newer than that data, and must register again: " + report.Names(nodes, report.Most))
	}
	if len(pods) > 0 {
		r.tellLoss("newer than that data, and so lost: " + countPods(pods))
	}
}

// noteUncompared says where a newer snapshot may have gone unnoticed.
func (r *recoverer) noteUncompared() {
	const look = "; to see which there are: hactl cluster snapshot list"
	isOwn := func(s snapshot.Stored) bool { return s.ClusterID == r.Facts(r.lead).Etcd.ClusterID }
	switch {
	case r.State.Unlisted != nil:
		why := textfile.Foreign(failure.AsFault(r.State.Unlisted).What)
		r.note("a newer snapshot may exist, because not all could be listed (%s)"+look, why)
	case r.Facts(r.lead).Etcd.Extent == nil && slices.ContainsFunc(r.State.Snapshots, isOwn):
		r.note("a stored snapshot may be newer, because the revision of %s cannot be read"+look, r.lead.Name)
	}
}

// sharesHistory reports whether the revisions of a snapshot and a member compare. Each rebuild and restore makes a cluster
// with another ID, and moves the revisions on. But a cluster that is created again on the same hosts has the same ID.
func sharesHistory(head snapshot.Head, own nodeinfo.Etcd) bool {
	isSameCluster := head.ClusterID == own.ClusterID && own.ClusterID != history.DefaultID
	return isSameCluster && own.Extent != nil && !head.Time.Before(own.Extent.Begin)
}

func isNewer(head snapshot.Head, own nodeinfo.Etcd) bool {
	return sharesHistory(head, own) && head.Revision > own.Extent.Revision
}

// storedRivals returns the newest stored snapshot if it is newer than a member. Data that a recovery has given up does not count.
func (r *recoverer) storedRivals(h spec.Host) []rival {
	own := r.Facts(h).Etcd
	if r.etcd.isReplaced(own.ClusterID) {
		return nil
	}
	newer := where(r.State.Snapshots, func(s snapshot.Stored) bool {
		return isNewer(s.Head, own) && !strings.HasPrefix(s.Name, GivenUpPrefix)
	})
	if len(newer) == 0 {
		return nil
	}
	s := slices.MaxFunc(newer, func(x, y snapshot.Stored) int {
		return cmp.Or(cmp.Compare(x.Revision, y.Revision), strings.Compare(y.Name, x.Name))
	})
	text := "to restore " + s.Name + ", which is newer"
	if s.Encrypted {
		text += ", with the --identity or --passphrase-file that opens it"
	}
	return []rival{{Head: s.Head, name: s.Name, fix: faults.Operator.Run(text, r.commandFor(Snapshot{File: s.Name}))}}
}

// commandFor returns the recovery that lets a snapshot replace the data of the hosts.
func (r *recoverer) commandFor(from Snapshot) string {
	return recoverCommand + " " + shell.Quote(ReplacingData(from).arguments()...) + lostFlag(r.options.Lost)
}

// refusesNewerThan refuses a named snapshot while members have data that it is newer than, or that cannot be compared
// with it. It reports whether it has.
func (r *recoverer) refusesNewerThan(survivors []spec.Host) bool {
	usable := where(survivors, func(h spec.Host) bool { return damagedData(r.Facts(h)) == nil })
	serves := func(h spec.Host) bool { return r.Facts(h).Serves() }
	isRebuilding := func(h spec.Host) bool { return r.Facts(h).Etcd.Recovering }
	if !slices.ContainsFunc(usable, serves) || slices.ContainsFunc(usable, isRebuilding) {
		return false
	}
	h := r.longestLog(usable)
	own := r.Facts(h).Etcd
	newer := r.storedRivals(h)
	if isNewer(r.from.head, own) {
		fix := faults.Operator.Run("to restore the snapshot that you have named, which is newer", r.commandFor(r.from))
		newer = where(newer, func(stored rival) bool { return stored.Revision > r.from.head.Revision })
		newer = append(newer, rival{Head: r.from.head, name: r.from.File, fix: fix})
	}
	isOlder := sharesHistory(r.from.head, own) || r.etcd.isReplaced(r.from.head.ClusterID)
	switch {
	case len(newer) > 0:
		r.refuseOlderData(h, newer)
	case !isOlder && r.memberRole() != spec.Etcd:
		r.refuseUncompared(h)
	}
	return r.refused()
}

// refuseOlderData names the command for each choice, with the newest data first.
func (r *recoverer) refuseOlderData(h spec.Host, newer []rival) {
	var causes []error
	var fixes []faults.Action
	for _, s := range newer {
		causes = append(causes, fmt.Errorf("%s has revision %d, as of %s", s.name, s.Revision, s.Time.UTC().Format(time.RFC3339)))
		fixes = append(fixes, s.fix)
	}
	causes = append(causes, fmt.Errorf("%s has revision %d", h.Name, r.Facts(h).Etcd.Extent.Revision), errors.New(r.describeEnd(h)))
	if !r.Lost(h) {
		keep := recoverCommand + " " + allowDataLoss + lostFlag(r.options.Lost)
		fixes = append(fixes, faults.Operator.Run("or, to keep the older data of "+h.Name+", and lose the writes since", keep))
	}
	r.fail(faults.CodeUnsafe.Fault("a snapshot is newer than the data of "+h.Name, errors.Join(causes...)).With(fixes...))
}

// refuseUncompared leaves the choice to the operator, as for a file of etcdctl, which names no cluster.
func (r *recoverer) refuseUncompared(h spec.Host) {
	why := errors.Join(errors.New(r.describeEnd(h)), errors.New("with the snapshot instead: "+r.from.loss(r.Facts(h).Time)))
	const what = "it has data of etcd, and hactl cannot tell whether that or the snapshot is newer"
	r.refusals.Add(h.Name, faults.CodeUnsafe.Fault(what, why).With(
		faults.Operator.Run("to keep the data of "+h.Name+", leave out --snapshot", recoverCommand+lostFlag(r.options.Lost)),
		faults.Operator.Run("to save that data and restore the snapshot", r.commandFor(r.from))))
}
