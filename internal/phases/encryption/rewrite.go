package encryption

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/report"
)

const (
	// writers is how many Secrets are rewritten at once. It bounds the load on etcd.
	// With fewer, etcd syncs its disk for nearly each Secret instead of for a batch.
	writers = 16
	// passes is how often a Secret is tried.
	passes = 3
	// reportEvery is the number of Secrets between two reports of progress.
	reportEvery = 1000
)

// rewriteSecrets returns nil only if the datastore shows all Secrets with the target key.
func rewriteSecrets(ctx context.Context, t *Task) error {
	var refusal error
	for pass := 0; ; pass++ {
		census, err := TakeCensus(ctx, t.Data)
		stale := census.Without(t.to())
		if err != nil || len(stale) == 0 {
			return err
		}
		if pass == passes {
			return phases.CodeFailed.Fault("these Secrets could not be rewritten: "+phases.Foreign(report.Names(stale, report.Most)), refusal,
				"let admission webhooks and policies accept their update, or delete them; then run the same command again")
		}
		refusal = rewriteAll(ctx, t.API, stale)
		if timedOut(refusal) || ctx.Err() != nil {
			return errors.Join(refusal, context.Cause(ctx))
		}
	}
}

func timedOut(err error) bool {
	var late *wait.TimeoutError
	return errors.As(err, &late)
}

// rewriteAll goes on after a Secret is refused, but not if the API is silent.
func rewriteAll(ctx context.Context, api kube.API, names []string) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var group errgroup.Group
	var done atomic.Int64
	group.SetLimit(writers)
	for i := 0; i < len(names) && ctx.Err() == nil; i++ {
		group.Go(func() error {
			err := rewrite(ctx, api, names[i])
			if timedOut(err) {
				stop(err)
			}
			if n := done.Add(1); n%reportEvery == 0 {
				phases.Report(ctx, fmt.Sprintf("%d of %d", n, len(names)))
			}
			return err
		})
	}
	if err := group.Wait(); ctx.Err() == nil {
		return err
	}
	return context.Cause(ctx)
}

// rewrite has the API server store a Secret with the key that it writes with. If the Secret has
// been deleted meanwhile, the error does not count, because the next census lacks it.
func rewrite(ctx context.Context, api kube.API, title string) error {
	namespace, name, _ := strings.Cut(title, "/")
	return kube.Retry(ctx, api, apiLimit, "Secret "+phases.Foreign(title), func(ctx context.Context) error {
		err := kube.Touch(ctx, api, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}})
		switch {
		case err == nil, apierrors.IsConflict(err): // the other writer has used the new key
			return nil
		case apierrors.IsForbidden(err), apierrors.IsNotFound(err): // Retry would wait for rights or a namespace
			return errors.New(err.Error())
		}
		return err
	})
}

func remove(ctx context.Context, api kube.API, s *corev1.Secret) error {
	return kube.Retry(ctx, api, apiLimit, kube.Title(s), func(ctx context.Context) error {
		if err := api.Delete(ctx, s); !apierrors.IsNotFound(err) {
			return err
		}
		return nil
	})
}
