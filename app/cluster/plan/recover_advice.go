package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
)

// Finding returns what keeps all commands but a recovery from the cluster: an unfinished one, or a split. Otherwise it is nil.
func (m Members) Finding() *faults.Finding {
	run, s := m.Unfinished(), m.Split()
	if run == nil && s == nil {
		return nil
	}
	fault := m.Refusal()
	f := faults.Finding{Code: split.Symptom, What: fault.What, Why: fault.Why.Error()}.With(fault.Fixes...)
	if run != nil {
		f.Code = RecoverySymptom
	}
	return &f
}

// Refusal is a Finding that is not nil, as an error.
func (m Members) Refusal() *faults.Fault {
	run, s := m.Unfinished(), m.Split()
	if run == nil {
		return faults.CodeUnsafe.Fault(s.What(), s).With(m.choices(s)...)
	}
	causes := []error{errors.New(m.progress(run))}
	fixes := []faults.Action{m.finish(run)}
	if run.Kind == history.GoingBack && m.result(run) == nil && m.oldMajority(run) != nil {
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
	case run.Kind != history.GoingBack:
		fixes = append(fixes, s.Choices(m.keeping(s))...)
	}
	fixes = append(fixes, faults.Say("if a damaged host stops that, repair it: "+advice.On(advice.SomeHost, "hactl node repair")),
		faults.Say("or switch that host off, set absent: true for it, and name it in --lost"))
	return faults.CodeUnsafe.Fault(titleOf(run.Kind)+" is not finished", errors.Join(causes...)).With(fixes...)
}

// hasOutlivedRestore reports whether hosts have returned with data before a snapshot has taken the place of none.
func (m Members) hasOutlivedRestore(run *history.Recovery) bool {
	return run.Kind == history.LostData && m.result(run) == nil && len(m.sides()) > 0
}

// hasOutlivedDatabase reports whether old control planes have returned before a snapshot was restored into a database.
func (m Members) hasOutlivedDatabase(run *history.Recovery) bool {
	if run == nil || run.Kind != history.LostDatabase || run.Began.IsZero() {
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

func titleOf(kind history.RecoveryKind) string {
	switch kind {
	case history.GoingBack:
		return "the recovery that goes back to a snapshot"
	case history.LostData, history.LostDatabase:
		return "the recovery that restores a snapshot"
	case history.Rollback:
		return "the rollback of a recovery"
	}
	return "the recovery of etcd"
}

// progress says how far a recovery has come.
func (m Members) progress(run *history.Recovery) string {
	parts := []string{"an earlier hactl has begun it"}
	if !run.Began.IsZero() {
		parts[0] = "it began on " + split.Date(run.Began)
	}
	if side := m.result(run); side != nil {
		parts = append(parts, "the chosen data is on "+side.Names())
	} else if run.Kind == history.GoingBack || run.Kind == history.LostData {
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
func (m Members) finish(run *history.Recovery) faults.Action {
	command := recoverCommand
	chosen := m.begun()
	switch {
	case m.hasOutlivedDatabase(run):
		return m.withLost(command, nil).Under("to finish a recovery with the data that the database has, without the snapshot")
	case run.Kind == history.Rollback && m.oldMajority(run) != nil:
		command = rollBackCommand
	case len(run.Arguments) > 0:
		command += " " + textfile.Foreign(shell.Quote(run.Arguments...))
	case run.Kind == history.GoingBack && chosen == nil:
		command += " --snapshot FILE " + allowDataLoss
	case run.Began.IsZero() && run.Kind != history.EndOfSplit && chosen == nil:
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
func (m Members) choices(s *split.Split) []faults.Action {
	if kept := m.begun(); kept != nil { // by a node command
		return append([]faults.Action{m.withLost(recoverCommand, nil).Under("to finish a recovery")}, s.Alternatives(*kept, m.keeping(s))...)
	}
	return append(s.Choices(m.keeping(s)), faults.Say("if a host belongs to another Kubernetes cluster, remove it from the file instead"))
}

// keeping returns the command that keeps a side.
func (m Members) keeping(s *split.Split) func(split.Side) faults.Action {
	return func(kept split.Side) faults.Action { return m.withLost(recoverCommand, s.Besides(kept)) }
}

// withLost returns a command that gives up some hosts, and the silent ones.
func (m Members) withLost(command string, hosts []string) faults.Action {
	silent := m.silent()
	a := faults.Operator.Run("", command+lostFlag(slices.Concat(hosts, silent)))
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
