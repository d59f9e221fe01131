package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/split"
	"github.com/hactl/hactl/internal/textfile"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
	"github.com/hactl/hactl/phases/shared/shell"
)

// Finding returns what keeps all commands but a recovery from the cluster: an unfinished one, or a split. Otherwise it is nil.
func (m Members) Finding() *phases.Finding {
	run, s := m.Unfinished(), m.Split()
	if run == nil && s == nil {
		return nil
	}
	fault := m.Refusal()
	f := phases.Finding{Code: split.Symptom, What: fault.What, Why: fault.Why.Error()}.With(fault.Fixes...)
	if run != nil {
		f.Code = RecoverySymptom
	}
	return &f
}

// Refusal is a Finding that is not nil, as an error.
func (m Members) Refusal() *phases.Fault {
	run, s := m.Unfinished(), m.Split()
	if run == nil {
		return phases.CodeUnsafe.Fault(s.What(), s).With(m.choices(s)...)
	}
	causes := []error{errors.New(m.progress(run))}
	fixes := []nodeinfo.Action{m.finish(run)}
	if run.Kind == nodeinfo.GoingBack && m.result(run) == nil && m.oldMajority(run) != nil {
		fixes = append(fixes, m.withLost(rollBackCommand, nil).Under(rollBackText))
	}
	if m.hasOutlivedRestore(run) && s == nil {
		fixes = append(fixes, m.withLost(recoverCommand, nil).Under("or, to keep the data of "+m.sides()[0].Names()+", which may be newer"))
	}
	if s != nil {
		causes = append(causes, fmt.Errorf("%s:\n%w", s.What(), s))
	}
	switch chosen := m.begun(); {
	case s == nil:
	case chosen != nil:
		fixes = append(fixes, s.Alternatives(*chosen, m.keeping(s))...)
	case run.Kind != nodeinfo.GoingBack:
		fixes = append(fixes, s.Choices(m.keeping(s))...)
	}
	fixes = append(fixes, nodeinfo.Say("if a damaged host stops that, repair it: "+advice.On(advice.SomeHost, "hactl node repair")),
		nodeinfo.Say("or switch that host off, set absent: true for it, and name it in --lost"))
	return phases.CodeUnsafe.Fault(titleOf(run.Kind)+" is not finished", errors.Join(causes...)).With(fixes...)
}

// hasOutlivedRestore reports whether hosts have returned with data before a snapshot has taken the place of none.
func (m Members) hasOutlivedRestore(run *nodeinfo.Recovery) bool {
	return run.Kind == nodeinfo.LostData && m.result(run) == nil && len(m.sides()) > 0
}

// hasOutlivedDatabase reports whether old control planes have returned before a snapshot was restored into a database.
func (m Members) hasOutlivedDatabase(run *nodeinfo.Recovery) bool {
	if run == nil || run.Kind != nodeinfo.LostDatabase || run.Began.IsZero() {
		return false
	}
	planes := where(m.Spec.Hosts, func(h spec.Host) bool {
		f := m.Facts[h.Name]
		isPlane := h.Role == spec.ControlPlane && f != nil && f.Role == nodeinfo.ControlPlane
		return isPlane && !f.Unfinished && !isRestoring(f)
	})
	tookPart := func(h spec.Host) bool { return slices.Contains(run.Hosts, h.Name) }
	return len(planes) > 0 && !slices.ContainsFunc(planes, tookPart)
}

func titleOf(kind nodeinfo.RecoveryKind) string {
	switch kind {
	case nodeinfo.GoingBack:
		return "the recovery that goes back to a snapshot"
	case nodeinfo.LostData, nodeinfo.LostDatabase:
		return "the recovery that restores a snapshot"
	case nodeinfo.Rollback:
		return "the rollback of a recovery"
	}
	return "the recovery of etcd"
}

// progress says how far a recovery has come.
func (m Members) progress(run *nodeinfo.Recovery) string {
	parts := []string{"an earlier hactl has begun it"}
	if !run.Began.IsZero() {
		parts[0] = "it began on " + split.Date(run.Began)
	}
	if side := m.result(run); side != nil {
		parts = append(parts, "the chosen data is on "+side.Names())
	} else if run.Kind == nodeinfo.GoingBack || run.Kind == nodeinfo.LostData {
		parts = append(parts, "no host that answers has restored the snapshot")
	}
	hosts, _ := m.trusted()
	if stopped := where(hosts, func(host string) bool { return m.Facts[host].ResumePending }); len(stopped) > 0 {
		parts = append(parts, "it has stopped "+report.Names(stopped, report.Most))
	}
	if busy := where(hosts, func(host string) bool { return m.Facts[host].Busy != "" }); len(busy) > 0 {
		parts = append(parts, "a command is still running on "+report.Names(busy, report.Most))
	}
	return strings.Join(parts, "; ")
}

// finish returns the command that ends a recovery. It names the sides that are in use, which would otherwise be refused.
func (m Members) finish(run *nodeinfo.Recovery) nodeinfo.Action {
	command := recoverCommand
	chosen := m.begun()
	switch {
	case m.hasOutlivedDatabase(run):
		return m.withLost(command, nil).Under("to finish a recovery with the data that the database has, without the snapshot")
	case run.Kind == nodeinfo.Rollback && m.oldMajority(run) != nil:
		command = rollBackCommand
	case len(run.Arguments) > 0:
		command += " " + textfile.Foreign(shell.Quote(run.Arguments...))
	case run.Kind == nodeinfo.GoingBack && chosen == nil:
		command += " --snapshot FILE " + allowDataLoss
	case run.Began.IsZero() && run.Kind != nodeinfo.EndOfSplit && chosen == nil:
		command += " --snapshot FILE"
	}
	if m.hasOutlivedRestore(run) && !slices.Contains(run.Arguments, allowDataLoss) {
		command += " " + allowDataLoss
	}
	var inUse []string
	if chosen != nil {
		for _, side := range where(m.besides(*chosen), func(side split.Side) bool { return side.Quorum }) {
			inUse = append(inUse, side.Hosts...)
		}
	}
	return m.withLost(command, inUse).Under("to finish a recovery")
}

// choices returns the fixes for a split.
func (m Members) choices(s *split.Split) []nodeinfo.Action {
	if kept := m.begun(); kept != nil { // by a node command
		return append([]nodeinfo.Action{m.withLost(recoverCommand, nil).Under("to finish a recovery")}, s.Alternatives(*kept, m.keeping(s))...)
	}
	return append(s.Choices(m.keeping(s)), nodeinfo.Say("if a host belongs to another Kubernetes cluster, remove it from the file instead"))
}

// keeping returns the command that keeps a side.
func (m Members) keeping(s *split.Split) func(split.Side) nodeinfo.Action {
	return func(kept split.Side) nodeinfo.Action { return m.withLost(recoverCommand, s.Besides(kept)) }
}

// withLost returns a command that gives up some hosts, and the silent ones.
func (m Members) withLost(command string, hosts []string) nodeinfo.Action {
	silent := m.silent()
	a := nodeinfo.Operator.Run("", command+lostFlag(slices.Concat(hosts, silent)))
	a.Text = m.Silence().BeforeLoss(silent)
	isAbsent := func(h spec.Host) bool { return h.Absent && slices.Contains(hosts, h.Name) }
	if absent := names(where(m.Spec.Hosts, isAbsent)); len(absent) > 0 { // with --lost, they would not be contacted
		a.Text = "switch " + strings.Join(absent, ", ") + " off for good, or remove absent: true there and run"
	}
	return a
}

func lostFlag(hosts []string) string {
	if len(hosts) == 0 {
		return ""
	}
	return " --lost " + strings.Join(hosts, ",")
}
