package repair

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// mostCheckedTrials is mostTrials where each trial needs a check.
const mostCheckedTrials = 2

// podServices returns the services whose settings can break pods while they themselves stay healthy.
func (t *inspector) podServices() []string {
	if !t.IsNode() {
		return nil
	}
	return slices.DeleteFunc([]string{config.KubeletUnit, t.runtimeUnit()}, func(unit string) bool { return unit == "" })
}

// loadedChanges returns those with which a service runs. If it has not read all of them, it returns none,
// because the restart after a trial would load what may be another mistake.
func (t *Task) loadedChanges(ctx context.Context, unit string) []change {
	changes := t.changesOf(ctx, unit)
	if len(changes) == 0 {
		return nil
	}
	old := readRecord(ctx, t.Host, unit)
	next, written := t.describe(ctx, unit, old)
	if !t.hasLoaded(ctx, unit, t.lastEdited(ctx, old, next, written)) {
		return nil
	}
	return changes
}

// examineSuspects returns the damage that only a failed check shows. Other damage may be the cause, and goes first.
func (t *Task) examineSuspects(ctx context.Context, files []File, causes findings) (list findings) {
	if !t.IsNode() || slices.ContainsFunc(causes, func(f *finding) bool { return len(f.Breaks) > 0 && !f.Doubtful }) {
		return nil
	}
	for _, name := range t.Suspects {
		var f *finding
		var remedy nodeinfo.Remedy
		var mend cure
		switch {
		case slices.Contains(t.cleared, name):
			continue
		case slices.Contains(t.podServices(), name):
			f = t.found(nodeinfo.KindService, name, nodeinfo.Changed)
			changes := t.blame(ctx, f, t.loadedChanges(ctx, name))
			if len(changes) == 0 {
				continue
			}
			remedy, mend = nodeinfo.Revert, func(ctx context.Context) error { return t.revertUntilChecked(ctx, changes, files) }
		case slices.Contains(machinestate.Pods, name) && len(t.systemPods(ctx, name)) > 0:
			f = t.found(nodeinfo.KindPodNetwork, name, nodeinfo.Outdated, "the check fails on this node")
			remedy, mend = nodeinfo.Start, func(ctx context.Context) error { return t.restartSystemPods(ctx, name) }
		default:
			continue
		}
		list.add(f.with(remedy, func(ctx context.Context) error {
			err := mend(ctx)
			if err != nil { // the next examination of hactl cluster has no suspects
				workflow.Warn(ctx, name+": tried to "+remedy.Text()+": "+textfile.Foreign(err.Error()))
				return err
			}
			t.cleared = append(t.cleared, name)
			return nil
		}))
	}
	return list
}

// revertUntilChecked takes edits back only if this node's check fails with them, and passes without them.
func (t *Task) revertUntilChecked(ctx context.Context, changes []change, files []File) error {
	failure := t.Check(ctx)
	if failure == nil {
		return errors.New("pods work on this node with those lines")
	}
	t.proof = t.Check
	defer func() { t.proof = nil }()
	r := &reversal{Task: t, failing: changes[0].reader, changes: changes, files: files, log: causeOf(failure), most: mostCheckedTrials}
	err := r.run(ctx)
	if err == nil {
		workflow.Warn(ctx, "pods that have started with those lines may keep their effect; delete such pods")
	}
	return err
}

// causeOf returns the text of an error, with the cause of a fault.
func causeOf(err error) string {
	if fault, is := errors.AsType[*faults.Fault](err); is && fault.Why != nil {
		return fault.Why.Error()
	}
	return err.Error()
}

// systemPods returns the running pods of one of hactl's addons on this node.
func (t *inspector) systemPods(ctx context.Context, name string) []cri.Sandbox {
	pods, _ := t.sandboxes(ctx) // a runtime that does not answer is other damage
	return slices.DeleteFunc(pods, func(p cri.Sandbox) bool {
		return !p.Ready || p.Namespace != metav1.NamespaceSystem || !strings.HasPrefix(p.Pod, name+"-")
	})
}

// restartSystemPods gives them new sandboxes, one after the other.
func (t *Task) restartSystemPods(ctx context.Context, name string) error {
	for _, pod := range t.systemPods(ctx, name) {
		before, err := t.Runtime.Containers(ctx, cri.Filter{Namespace: pod.Namespace, Pod: pod.Pod})
		if err == nil {
			err = t.staticPods().End(ctx, 5*time.Second, pod)
		}
		if err != nil {
			return err
		}
		isSuccessor := func(c cri.Container) bool {
			return c.State == cri.Running && !slices.ContainsFunc(before, func(old cri.Container) bool { return old.ID == c.ID })
		}
		err = wait.For(ctx, kubeletLimit, wait.Condition{What: pod.Pod + " runs again", Check: func(ctx context.Context) (bool, string, error) {
			list, _ := t.Runtime.Containers(ctx, cri.Filter{Namespace: pod.Namespace, Pod: pod.Pod})
			return slices.ContainsFunc(list, isSuccessor), "", nil
		}})
		if err != nil {
			return err
		}
	}
	return nil
}
