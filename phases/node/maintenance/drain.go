package maintenance

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// answerLimit bounds a single request: an API server without etcd does not answer at all.
const answerLimit = 5 * time.Second

func (t *Task) node(ctx context.Context) (*corev1.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Name}}
	if err := t.API.Get(ctx, n); err != nil {
		return nil, fmt.Errorf("read Node %s: %w", t.Name, err)
	}
	return n, nil
}

// notReady is false if the API does not say.
func (t *Task) notReady(ctx context.Context) bool {
	if t.API == nil {
		return false
	}
	n, err := t.node(ctx)
	return err == nil && !kube.NodeReady(*n)
}

func evict(ctx context.Context, t *Task) error {
	if _, err := t.node(ctx); apierrors.IsNotFound(err) {
		workflow.Warn(ctx, "the cluster has no Node "+t.Name+", so there is nothing to drain")
		return nil
	}
	n := drain.Node{API: t.API, Name: t.Name, Limit: t.Limit, Consent: t.Consent, Remember: t.Remember}
	return n.EvictBeforeRemoval(ctx, t.Leaving)
}

func skipDrain(t *Task) string {
	switch {
	case t.API == nil:
		return "this machine has no Node"
	case t.SkipDrain:
		return "--skip-drain"
	}
	return ""
}

func evictForReboot(ctx context.Context, t *Task) error {
	continued := nodefiles.Any(ctx, t.Host, state.MaintenanceFile)
	if t.stopped(ctx) {
		workflow.Report(ctx, "an earlier run has taken the node out of service")
		return nil
	}
	if err := t.note(ctx, func(*Note) {}); err != nil {
		return err
	}
	err := evict(ctx, t)
	if err == nil || continued {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	if n, unknown := t.node(ctx); unknown != nil || drain.Pending(n) {
		return err // a resume must still lift the cordon
	}
	return errors.Join(err, t.Host.Remove(ctx, state.MaintenanceFile))
}

func uncordon(ctx context.Context, t *Task) error {
	if t.API != nil {
		if err := (drain.Node{API: t.API, Name: t.Name}).Undo(ctx); err != nil {
			return err
		}
	}
	return t.Host.Remove(ctx, state.MaintenanceFile)
}
