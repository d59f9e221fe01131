package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// Members shows whether the members of etcd are one cluster, by what each host says of its own data.
type Members struct {
	Spec *spec.Spec
	// Facts has those of the hosts that answer. The quorum of each side is known only if they include etcd's log.
	Facts map[string]*nodeinfo.Facts
	// Status is what the API says, or nil. With SQL, only that shows which control planes belong to the cluster.
	Status *health.Status
}

// MembersOf returns the members in a state, and shares its facts.
func MembersOf(s *spec.Spec, state *view.State) Members {
	m := Members{Spec: s, Facts: map[string]*nodeinfo.Facts{}}
	for name, h := range state.Hosts {
		m.Facts[name] = &h.Facts
	}
	if state.Cluster != nil {
		m.Status = state.Cluster.Status
	}
	return m
}

func memberRole(s *spec.Spec) spec.Role {
	if len(s.Present(spec.Etcd)) > 0 {
		return spec.Etcd
	}
	return spec.ControlPlane
}

// Split returns nil if all usable data is of one cluster.
func (m Members) Split() *split.Split { return split.New(m.sides(), len(m.silent())) }

// sides groups the hosts whose data is neither damaged nor half made, in the order of their names. Damaged data counts
// if a recovery has chosen it over all that is left, which must not pass for the cluster.
func (m Members) sides() []split.Side {
	data, damaged := map[string]nodeinfo.Etcd{}, map[string]nodeinfo.Etcd{}
	for _, h := range m.Spec.Hosts {
		f := m.Facts[h.Name]
		if f == nil || h.Role != memberRole(m.Spec) || isHalfMade(f) || m.isAlias(h.Name) {
			continue
		}
		isUsable := f.Etcd.ClusterID != "" && !slices.ContainsFunc(f.Damage, diagnosis.IsEtcdData)
		if isUsable || f.Etcd.Recovering {
			data[h.Name] = f.Etcd
		} else if f.Etcd.History != nil {
			damaged[h.Name] = f.Etcd
		}
	}
	usable := slices.Collect(maps.Values(data))
	maps.DeleteFunc(damaged, func(_ string, own nodeinfo.Etcd) bool { return !hasReplacedAll(own, usable) })
	maps.Copy(data, damaged)
	sides := map[string]split.Side{}
	for _, name := range slices.Sorted(maps.Keys(data)) {
		own := data[name]
		key := own.ClusterID
		if own.Recovering || hasTwin(data, name) {
			key += " " + name
		}
		side := sides[key]
		sides[key] = split.Side{
			ClusterID: cmp.Or(own.ClusterID, "unknown"), Hosts: append(side.Hosts, name),
			Voters: max(side.Voters, own.Voters), Quorum: side.Quorum || own.Quorum, History: merged(side.History, own.History),
			Absent: m.isAbsent(name) && (side.Absent || len(side.Hosts) == 0),
		}
	}
	return slices.SortedFunc(maps.Values(sides), func(a, b split.Side) int { return slices.Compare(a.Hosts, b.Hosts) })
}

func (m Members) isAbsent(host string) bool {
	return slices.ContainsFunc(m.Spec.Hosts, func(h spec.Host) bool { return h.Name == host && h.Absent })
}

// isAlias reports whether another host's machine has answered in a host's name, as at a borrowed address.
func (m Members) isAlias(host string) bool {
	own := m.Facts[host]
	other := m.Facts[own.NodeName]
	if other == nil || own.NodeName == host {
		return false
	}
	isSameBoot := other.MachineID == own.MachineID && other.BootID == own.BootID
	return isSameBoot && slices.Equal(other.Addresses, own.Addresses)
}

// hasReplacedAll reports whether there are other members, and a member's cluster has replaced that of each.
func hasReplacedAll(own nodeinfo.Etcd, others []nodeinfo.Etcd) bool {
	lineage := history.Records(own.History.Records).Lineage(own.ClusterID)
	return len(others) > 0 && !slices.ContainsFunc(others, func(other nodeinfo.Etcd) bool {
		return other.ClusterID == own.ClusterID || lineage.Replaced(other.ClusterID, time.Time{}).IsZero()
	})
}

// merged adds what a further host, which may be nil, knows of its side.
func merged(known history.History, more *history.History) history.History {
	if more == nil {
		return known
	}
	return history.History{
		Records: history.Records(known.Records).With(more.Records...),
		Damaged: known.Damaged || more.Damaged, Traces: known.Traces || more.Traces,
	}
}

// hasTwin reports whether another host has the data of the same member, as after two restores with etcdutl's defaults.
func hasTwin(data map[string]nodeinfo.Etcd, host string) bool {
	own := data[host]
	for name, other := range data {
		if name != host && own.MemberID != "" && other.MemberID == own.MemberID && other.ClusterID == own.ClusterID {
			return true
		}
	}
	return false
}

// couldHaveQuorum reports whether most members of some side answer and are not stopped.
func (m Members) couldHaveQuorum() bool {
	return slices.ContainsFunc(m.sides(), func(side split.Side) bool {
		running := where(side.Hosts, func(host string) bool { return !m.Facts[host].ResumePending && !isInterrupted(m.Facts[host]) })
		return 2*len(running) > cmp.Or(side.Voters, len(m.Spec.Present(memberRole(m.Spec))))
	})
}

// AwaitsRecovery reports whether a recovery is unfinished, or silent members keep etcd from its quorum.
func (m Members) AwaitsRecovery() bool {
	lacksMembers := m.Spec.Cluster.Datastore == nil && len(m.sides()) > 0 && len(m.silent()) > 0 && !m.couldHaveQuorum()
	return m.Unfinished() != nil || m.Status == nil && lacksMembers
}

// hosts returns the hosts of the file that are meant to have a member, or had one.
func (m Members) hosts() []spec.Host {
	role := memberRole(m.Spec)
	return where(m.Spec.Hosts, func(h spec.Host) bool { return h.Role == role })
}

// silent returns the hosts of etcd whose data is not known.
func (m Members) silent() []string {
	silent := names(where(m.Spec.Present(memberRole(m.Spec)), func(h spec.Host) bool { return m.Facts[h.Name] == nil }))
	return slices.Sorted(slices.Values(silent))
}

// besides returns all sides but one.
func (m Members) besides(kept split.Side) []split.Side {
	return where(m.sides(), func(side split.Side) bool { return !slices.Contains(kept.Hosts, side.Hosts[0]) })
}

// records returns the records of recoveries that any member has.
func (m Members) records() (all history.Records) {
	_, facts := m.trusted()
	for _, f := range facts {
		if f.Etcd.History != nil {
			all = all.With(f.Etcd.History.Records...)
		}
	}
	return all.WithoutDatabaseRestores()
}

func (m Members) hasRecords() bool { return len(m.records().Recoveries()) > 0 }

// digest returns what the facts have for a file with that content.
func digest(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

// spreadRecords returns the tasks that give records to those hosts of etcd which lack some.
func (b *builder) spreadRecords(records history.Records, reason string) []step.Task {
	lacking := where(b.Answering(b.memberRole()), func(h spec.Host) bool {
		own := history.Records(cmp.Or(b.Facts(h).Etcd.History, &history.History{}).Records)
		return slices.ContainsFunc(records, func(r history.RecoveryRecord) bool { return !own.Has(r) })
	})
	return tasks(lacking, reason, func(h spec.Host) []step.Step {
		return []step.Step{writeFile(h, history.HistoryFile, b.encoded(records.Encode()))}
	})
}

// isReplaced reports whether the records of some side show that a recovery has replaced a cluster since it was last chosen.
func (m Members) isReplaced(id string) bool {
	var chosen time.Time
	if latest := m.records().Latest(id); latest != nil {
		chosen = latest.Time
	}
	return slices.ContainsFunc(m.sides(), func(side split.Side) bool { return !side.Lineage().Replaced(id, chosen).IsZero() })
}
