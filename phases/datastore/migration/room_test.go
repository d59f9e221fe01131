package migration

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// objects returns a snapshot with that many values of one size.
func objects(count, size int) func(context.Context, database.Put) error {
	return func(_ context.Context, visit database.Put) error {
		value := make([]byte, size)
		for i := range count {
			if err := visit(&mvccpb.KeyValue{Key: fmt.Append(nil, registry, "secrets/", i), Value: value, ModRevision: int64(i + 2)}, 0); err != nil {
				return err
			}
		}
		return nil
	}
}

func isUnsafe(err error) bool {
	fault, ok := errors.AsType[*faults.Fault](err)
	return ok && fault.Code() == faults.CodeUnsafe
}

func TestLoadAboveQuota(t *testing.T) {
	to, _ := startEtcd(t, t.TempDir())
	task := &Load{Each: objects(2048, 1<<20), To: to}
	if err := workflow.Run(t.Context(), LoadPhases(), task, workflow.Options{Skip: []string{"check"}}); !isUnsafe(err) {
		t.Errorf("got %v, want a refusal", err)
	}
	if got := contents(t, to, false); len(got) > 0 {
		t.Errorf("%d keys were written", len(got))
	}
}

// The estimate is within a fifth of what a real database uses.
func TestStoredIsRealistic(t *testing.T) {
	to, _ := startEtcd(t, t.TempDir())
	var before int64
	for _, size := range []int{300, 1500, 2100, 5000, 100_000} {
		var estimate int64
		check(t, objects(min(300, 2_000_000/size), size)(t.Context(), func(kv *mvccpb.KeyValue, _ int64) error {
			key := fmt.Sprint(string(kv.Key), "-", size)
			estimate += capacity.Stored(len(key) + size)
			_, err := to.Keys().Put(t.Context(), key, string(kv.Value))
			return err
		}))
		check(t, to.Compact(t.Context())) // it commits the writes
		r, err := to.Health(t.Context())
		check(t, err)
		used := r.Members[0].InUse - before
		if before += used; estimate < used*4/5 || estimate > used*6/5 {
			t.Errorf("values of %d bytes use %d bytes, and the estimate is %d", size, used, estimate)
		}
	}
}

func TestMigrateAboveQuota(t *testing.T) {
	for stored, refused := range map[int64]bool{capacity.DefaultQuota: true, capacity.DefaultQuota / 2: false} {
		n := newNode(t)
		n.size = 3 * capacity.DefaultQuota // with its history
		task := n.task()
		task.Stored = func(context.Context) (int64, error) { return stored, nil }
		if err := n.migrate(task); isUnsafe(err) != refused || (n.data() == oldData) != refused {
			t.Errorf("with %d bytes: got %v; the API server uses %q", stored, err, n.data())
		}
	}
}
