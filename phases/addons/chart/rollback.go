package chart

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// RollbackPhases returns the phases of node chart --rollback-to.
func RollbackPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{repairPhase(), {
		Name: "rollback", Title: "roll the release back",
		Apply: func(ctx context.Context, t *Task) error {
			if err := t.read(ctx); err != nil {
				return err
			}
			if _, exists := t.revisions[t.RollbackTo]; !exists {
				return faults.CodeUsage.Fault(fmt.Sprintf("the release %s has no revision %d", t.Name, t.RollbackTo), nil,
					"list its revisions: kubectl get secrets --namespace "+t.Namespace+" --selector owner=helm,name="+t.Name)
			}
			if t.Release.Status == Deployed && t.Release.Revision == t.RollbackTo {
				return nil
			}
			err := t.withHelm(ctx, func(helm string) error { return t.rollBack(ctx, helm, t.RollbackTo) })
			if _, failed := errors.AsType[*helmError](err); failed {
				return faults.CodeFailed.Fault("helm cannot roll back the release "+t.Name, err, t.eventsAdvice())
			}
			return err
		},
	}}
}

func (t *Task) eventsAdvice() string {
	return "see why pods do not start: kubectl events --types Warning --namespace " + t.Namespace
}

// undoUpgrade goes back to the revision that was in effect before a failed upgrade, and returns the
// fault. Helm's --rollback-on-failure would always wait, and after one failed rollback it chooses the
// revision that had failed (helm v4.2.0, pkg/action/upgrade.go, rollback.go).
func (t *Task) undoUpgrade(ctx context.Context, helm string, before Release, cause error) error {
	fault := faults.CodeFailed.Fault("helm cannot deploy the release "+t.Name, cause,
		"correct its values or its version; if it only needs more time, raise its timeout", t.eventsAdvice())
	if !before.Works {
		fault.Fixes = fault.Fixes.And("if its pods wait for a hook that runs after the installation, set wait: false")
		return fault
	}
	ctx = context.WithoutCancel(ctx)
	err := t.read(ctx)
	switch {
	case err == nil && t.Release.Revision == before.Revision: // helm has refused it before any change
		return fault
	case err == nil && !t.Release.Own: // another tool has got there first
		return fault
	case err == nil && !t.AllowDowngrade && t.changesVersion(before):
		fault.What += "; its new version stays, because the previous one may not read what that has written"
		fault.Fixes = fault.Fixes.And("if it has become ready since, run the same command again; to go back, apply the previous version")
		return fault
	case err == nil:
		err = t.rollBack(ctx, helm, before.InEffect)
	}
	if err != nil {
		fault.Why = fmt.Errorf("%w\nthe rollback has failed too: %w", cause, err)
		return fault
	}
	fault.What += ", so it was rolled back"
	return fault
}

// changesVersion reports whether the latest revision has another version of the chart than the one in effect before.
func (t *Task) changesVersion(before Release) bool {
	previous, _ := t.revision(before.InEffect)
	latest, _ := t.revision(t.Release.Revision)
	return !SameVersion(previous.Version, latest.Version)
}

// rollBack makes a copy of an earlier revision the latest one. The copy of a revision of hactl's
// is hactl's too, so that the file from before the failure finds nothing to do.
func (t *Task) rollBack(ctx context.Context, helm string, revision int) error {
	own := Release{}.With(t.revisions[revision].Labels).Own
	argv := append(isolated(helm, workDir), "rollback", t.Name, strconv.Itoa(revision), "--namespace", t.Namespace)
	// Only a DaemonSet needs the nodes that are down.
	earlier, unreadable := t.revision(revision)
	stalls := unreadable == nil && HasDaemonSet(earlier.Manifest) && len(t.unreachableNodes(ctx)) > 0
	if !t.NoWait && !stalls {
		argv = append(argv, "--wait")
	}
	workflow.Report(ctx, fmt.Sprintf("helm rollback %s %d", t.Name, revision))
	if err := t.run(ctx, argv); err != nil {
		return err
	}
	if err := t.read(ctx); err != nil || !own {
		return err
	}
	latest := t.revisions[t.Release.Revision]
	latest.Labels[RevisionLabel] = latest.Labels["version"]
	if err := t.API.Update(ctx, &latest); err != nil {
		return fmt.Errorf("label the revision %d: %w", t.Release.Revision, err)
	}
	return t.read(ctx)
}
