package prepare

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/workflow"
)

// rollbackDrainLimit is short, because the pods of a runtime that does not work may never end.
const rollbackDrainLimit = 2 * time.Minute

// noteCordon records whether a drain would be the one that cordons the node.
func (u *Update) noteCordon(ctx context.Context) error {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: u.Node.Name}}
	if err := u.Node.API.Get(ctx, n); err != nil {
		return fmt.Errorf("read Node %s: %w", n.Name, err)
	}
	u.progress.Cordoned = u.progress.Cordoned || !n.Spec.Unschedulable
	return nil
}

// drainForRollback drains the node if the previous binaries have another minor version. If that fails,
// the rollback goes on: it may be what the node needs to run pods at all.
func (u *Update) drainForRollback(ctx context.Context) {
	crossesMinor := func(r release) bool {
		previous := path.Join(r.dir, previousName, r.binaries[0])
		return u.exists(ctx, previous) && NeedsDrain(r.name, u.versionOf(ctx, path.Join(r.dir, r.binaries[0])), u.versionOf(ctx, previous))
	}
	if u.Node == nil || u.SkipDrain || !u.progress.Switched || !slices.ContainsFunc(u.updatable(), crossesMinor) {
		return
	}
	workflow.Report(ctx, "draining the node for the previous minor version")
	node := *u.Node
	node.Limit = min(node.Limit, rollbackDrainLimit)
	err := u.noteCordon(ctx)
	if err == nil {
		err = u.note(ctx)
	}
	if err == nil {
		err = node.Evict(ctx)
	}
	if err != nil {
		workflow.Warn(ctx, "the previous binaries come back although pods may run: "+err.Error())
	}
}
