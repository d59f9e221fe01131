package rotateca

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
)

func (g Goal) command() string { return "hactl " + strings.Join(g.args(), " ") }

// preflight finds the stage that this host is to reach, and begins a rotation or its rollback.
func preflight(ctx context.Context, t *Task) error {
	for _, step := range []func(context.Context) error{t.readHost, t.repair, t.readRecord, t.findRotation} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if t.record == nil || !t.takesPart() {
		return nil
	}
	for _, step := range []func(context.Context) error{t.checkSame, t.checkGoal, t.checkOrder, t.mirror} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// repair completes what an interrupted run left half done. It needs no other host.
func (t *Task) repair(ctx context.Context) error {
	torn := len(t.state.Redo) > 0
	if err := t.replay(ctx); err != nil || !t.state.unfinished() || t.Member != nil {
		return err
	}
	kubelet, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	switch {
	case err != nil:
		return err
	case !kubelet.Active:
		return t.Host.Services().Start(ctx, config.KubeletUnit)
	case torn: // otherwise it waits for minutes before it starts failed components again
		if err := t.restartUnits(ctx, config.KubeletUnit); err != nil {
			return err
		}
		t.state.Written = t.Now()
		return t.saveState(ctx)
	}
	return nil
}

// findRotation handles a cluster without a record.
func (t *Task) findRotation(ctx context.Context) error {
	if t.record != nil {
		return nil
	}
	err := t.findLoss(ctx)
	loss, lost := errors.AsType[lossError](err)
	switch {
	case lost:
		return t.restoreRecord(ctx, loss)
	case err != nil:
		return err
	case t.Goal == Switch && len(t.Keys) > 0 && t.Plane != nil:
		return t.begin(ctx)
	case t.Goal != Switch && t.Goal == t.state.Stage.goal() && t.endedRecently(ctx):
		if t.Plane == nil {
			return nil
		}
		return t.proveCluster(ctx, t.state.Stage) // the old keys could have forged the other signs
	}
	return faults.CodeUnsafe.Fault("no CA rotation is in progress", nil).With(
		faults.AnyControlPlane.Run("to begin one", "hactl certs rotate-ca all").OrFromFile("hactl cluster rotate-ca all"))
}

// endedRecently tells a repeated command from one that is meant for a rotation which never began.
func (t *Task) endedRecently(ctx context.Context) bool {
	info, err := t.Host.Stat(ctx, t.file(state.RotationName))
	return err == nil && t.Now().Sub(info.Changed) < 24*time.Hour
}

// checkSame refuses a request for another rotation than the one in progress.
func (t *Task) checkSame(ctx context.Context) error {
	same := len(t.Keys) == 0 || slices.Equal(t.Keys, t.plan.keys())
	for _, c := range t.plan.changes {
		if t.isSupplied(ctx, c.Key) {
			pair, _ := t.readSupplied(ctx, c.Key)
			same = same && pair.Key != nil && certs.SamePublicKey(pair.Key.Public(), c.Anchors[newKey].public)
		}
	}
	switch {
	case !same:
		return t.record.Refusal("a rotation of other keys")
	case !t.adopted() && t.state.unfinished():
		return t.lostRecord(nil)
	}
	return nil
}

func (t *Task) adopted() bool { return t.state.Data[planField] == t.record.Data[planField] }

func (t *Task) checkGoal(ctx context.Context) error {
	s := t.stage()
	switch {
	case t.Goal == s.goal():
		return nil
	case s.goal() != Switch:
		return faults.CodeUnsafe.Fault(fmt.Sprintf("the rotation is in stage %q, which cannot be turned back", s), nil).With(
			faults.Here.Run("continue it", s.goal().command()).OrFromFile(s.goal().fromFile()))
	case t.Plane == nil:
		return faults.CodeUnsafe.Fault(fmt.Sprintf("the rotation is in stage %q, and %s must begin on a control plane", s, t.Goal), nil).With(
			faults.AnyControlPlane.Run("see what is next", "hactl certs rotate-ca --status").OrFromFile("hactl cluster rotate-ca --status"))
	case t.Goal == Rollback:
		return t.turnBack(ctx)
	}
	planes, others, err := t.pending(ctx)
	if names := slices.Concat(planes, others); err == nil && (s == trust || len(names) > 0) {
		return tooEarly(fmt.Sprintf("--finish needs stage %q on all hosts, and the rotation is in stage %q", sign, s), names, Switch)
	}
	return err
}

func tooEarly(what string, hosts []string, g Goal) error {
	where := cmp.Or(report.Names(hosts, report.Most), "each control plane")
	return faults.CodeUnsafe.Fault(what, nil).With(faults.Here.Run("first run on "+where, g.command()).OrFromFile(g.fromFile()))
}

// fromFile returns the cluster command that takes all hosts to a goal.
func (g Goal) fromFile() string {
	return strings.Replace(g.command(), "hactl certs", "hactl cluster", 1)
}

func (t *Task) turnBack(ctx context.Context) error {
	next := withdraw
	if t.stage() == sign {
		next = revert
	}
	if t.adopted() {
		if err := t.checkRestarts(ctx, next); err != nil {
			return err
		}
	}
	return t.store().Redirect(ctx, t.record, next.onward(), func(r *rotation.Record) {
		r.Command = Rollback.args()
		delete(r.Data, switchedField)
	})
}

// checkOrder refuses a stage that this host cannot enter.
func (t *Task) checkOrder(ctx context.Context) error {
	s := t.stage()
	if t.isWorker() && s.switches() && t.record.Data[switchedField] == "" {
		return tooEarly(fmt.Sprintf("workers enter stage %q after all control planes", s), nil, s.goal())
	}
	if !t.adopted() {
		if err := t.adopt(ctx); err != nil {
			return err
		}
	}
	if joined := t.isWorker() && t.state.Stage == ""; joined || s.mayFollow(t.state.Stage) {
		return nil
	}
	return faults.CodeUnsafe.Fault(fmt.Sprintf("the cluster is in stage %q, which cannot follow stage %q of %s", s, t.state.Stage, t.Name),
		nil,
		"find out who has changed ConfigMap kube-system/"+rotation.ConfigMap,
		"if the cluster or this host was restored, reset this host and join it again")
}
