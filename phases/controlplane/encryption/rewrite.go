package encryption

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// writers is how many Secrets are rewritten at once. With fewer, etcd syncs its disk for
	// nearly each Secret instead of for a batch.
	writers = 16
	// inFlight is how many bytes they may have together. Sixteen large Secrets, such as Helm's
	// releases, can stall etcd until the API servers are no longer ready.
	inFlight = 1 << 20
	// passes is how often a Secret is tried.
	passes = 3
	// reportEvery is the number of Secrets between two reports of progress.
	reportEvery = 1000
)

// staleSecrets are those that are stored with another key than the target.
type staleSecrets struct {
	names []string // as NAMESPACE/NAME
	sizes []int64  // in the database, in bytes
}

func findStale(ctx context.Context, data Datastore, key string) (s staleSecrets, err error) {
	err = data.Each(ctx, Secrets, func(name string, value []byte) {
		if atrest.KeyOf(value) != key {
			s.names, s.sizes = append(s.names, name), append(s.sizes, capacity.Stored(len(Secrets+name)+len(value)))
		}
	})
	return s, err
}

// rewriteSecrets returns nil only if the datastore shows all Secrets with the target key.
func rewriteSecrets(ctx context.Context, t *Task) error {
	var refusal error
	for pass := 0; ; pass++ {
		stale, err := findStale(ctx, t.Data, t.to())
		if err != nil || len(stale.names) == 0 {
			return err
		}
		if pass == passes {
			return faults.CodeFailed.Fault("these Secrets could not be rewritten: "+textfile.Foreign(report.Names(stale.names, report.Most)),
				refusal, "let admission webhooks and policies accept their update, or delete them; then run the same command again")
		}
		if refusal, err = t.rewriteInBatches(ctx, stale); err != nil {
			return err
		}
	}
}

func timedOut(err error) bool {
	var late *wait.TimeoutError
	return errors.As(err, &late)
}

// rewriteAll goes on after a Secret is refused, but not if the API is silent or etcd is full.
func rewriteAll(ctx context.Context, api kube.API, stale staleSecrets) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var group errgroup.Group
	var done atomic.Int64
	room := semaphore.NewWeighted(inFlight)
	for i, name := range stale.names {
		share := min(max(stale.sizes[i], inFlight/writers), inFlight)
		if room.Acquire(ctx, share) != nil {
			break
		}
		group.Go(func() error {
			defer room.Release(share)
			err := rewrite(ctx, api, name)
			if timedOut(err) || errors.Is(err, etcd.ErrNoSpace) {
				stop(err)
			}
			if n := done.Add(1); n%reportEvery == 0 {
				workflow.Report(ctx, fmt.Sprintf("%d of %d in this batch", n, len(stale.names)))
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
// been deleted meanwhile, the error does not count, because the next pass does not find it.
func rewrite(ctx context.Context, api kube.API, title string) error {
	namespace, name, _ := strings.Cut(title, "/")
	return kube.Retry(ctx, api, wait.Outage, "Secret "+textfile.Foreign(title), func(ctx context.Context) error {
		err := kube.Touch(ctx, api, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}})
		switch {
		case err == nil, apierrors.IsConflict(err): // the other writer has used the new key
			return nil
		case strings.Contains(err.Error(), rpctypes.ErrNoSpace.Error()): // API servers pass on only the text
			return etcd.ErrNoSpace
		case apierrors.IsForbidden(err), apierrors.IsNotFound(err): // Retry would wait for rights or a namespace
			return errors.New(err.Error())
		}
		return err
	})
}

func remove(ctx context.Context, api kube.API, s *corev1.Secret) error {
	return kube.Retry(ctx, api, wait.Outage, kube.Title(s), func(ctx context.Context) error {
		if err := api.Delete(ctx, s); !apierrors.IsNotFound(err) {
			return err
		}
		return nil
	})
}
