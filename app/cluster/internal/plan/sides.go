package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/split"
)

// Members shows whether the members of etcd are one cluster, by what each host says of its own data.
type Members struct {
	Spec *spec.Spec
	// Facts has those of the hosts that answer. The quorum of each side is known only if they include etcd's log.
	Facts map[string]*nodeinfo.Facts
}

// MembersOf returns the members in a state, and shares its facts.
func MembersOf(s *spec.Spec, state *view.State) Members {
	m := Members{Spec: s, Facts: map[string]*nodeinfo.Facts{}}
	for name, h := range state.Hosts {
		m.Facts[name] = &h.Facts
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

// sides groups the hosts whose data is not damaged.
func (m Members) sides() []split.Side {
	data := map[string]nodeinfo.Etcd{}
	for _, h := range m.Spec.Hosts {
		f := m.Facts[h.Name]
		if f == nil || h.Role != memberRole(m.Spec) {
			continue
		}
		isUsable := f.Etcd.ClusterID != "" && !slices.ContainsFunc(f.Damage, isEtcdData)
		if isUsable || f.Etcd.Recovering {
			data[h.Name] = f.Etcd
		}
	}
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
			Voters: max(side.Voters, own.Voters), Quorum: side.Quorum || own.Quorum,
		}
	}
	return slices.Collect(maps.Values(sides))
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

// silent returns the hosts of etcd whose data is not known.
func (m Members) silent() []string {
	silent := names(where(m.Spec.Present(memberRole(m.Spec)), func(h spec.Host) bool { return m.Facts[h.Name] == nil }))
	return slices.Sorted(slices.Values(silent))
}

// Advice returns the fixes for a split.
func (m Members) Advice(s *split.Split) []nodeinfo.Action {
	if kept := m.begun(s); kept != nil {
		return []nodeinfo.Action{m.recoverWithout(nil).Under("to finish a recovery")}
	}
	choices := s.Choices(func(kept split.Side) nodeinfo.Action { return m.recoverWithout(s.Besides(kept)) })
	return append(choices, nodeinfo.Say("if a host belongs to another Kubernetes cluster, remove it from the file instead"))
}

// recoverWithout returns the recovery that gives up some hosts, and the silent ones.
func (m Members) recoverWithout(hosts []string) nodeinfo.Action {
	a := nodeinfo.Operator.Run("", "hactl cluster recover")
	silent := m.silent()
	if lost := slices.Concat(hosts, silent); len(lost) > 0 {
		a.Command += " --lost " + strings.Join(lost, ",")
	}
	if len(silent) > 0 {
		a.Text = "bring " + strings.Join(silent, ", ") + " back and look again, or keep that off and run"
	}
	return a
}

// begun returns the side that an interrupted recovery keeps, nil if there is none or if another side may be in use.
func (m Members) begun(s *split.Split) *split.Side {
	runs := func(host string) bool { return !m.Facts[host].ResumePending }
	running := where(s.Sides, func(side split.Side) bool { return slices.ContainsFunc(side.Hosts, runs) })
	for _, side := range s.Sides {
		own := m.Facts[side.Hosts[0]].Etcd
		isOther := func(other split.Side) bool { return other.Hosts[0] != side.Hosts[0] }
		rivals := where(s.Sides, func(other split.Side) bool { return isOther(other) && other.Quorum })
		isLeft := side.Quorum && !own.Misaddressed && !slices.ContainsFunc(running, isOther)
		if own.Recovering && len(rivals) == 0 || isLeft && m.haveRecoveryMark() {
			return &side
		}
	}
	return nil
}

// haveRecoveryMark reports whether some recovery has begun, and has not passed its check.
func (m Members) haveRecoveryMark() bool {
	ofApply := digest(string(new(step.Plan).UncheckedMark()))
	for _, h := range m.Spec.Hosts {
		f := m.Facts[h.Name]
		if f == nil || h.Role.Untrusted() {
			continue
		}
		if mark := f.Files[UncheckedFile]; mark != "" && mark != ofApply || f.Files[RestoredFile] != "" {
			return true
		}
	}
	return false
}

// digest returns what the facts have for a file with that content.
func digest(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }
