package membership_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/workflow"
)

// withKeys is a cluster that also stores keys, as a real one does.
type withKeys struct {
	etcd.Cluster
	history.Store
}

func TestJoinGetsTheRecordsOfRecoveries(t *testing.T) {
	at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	own := history.Records{{ClusterID: history.FormatID(etcdtest.MemoryClusterID), Replaces: []string{"a"}, Time: at}}
	for name, c := range map[string]struct {
		reason       string
		stored, want history.Records
		unreadable   bool
	}{
		"Recovered":    {reason: "it has them before its member starts", stored: own, want: own},
		"NoRecovery":   {reason: "there is nothing to know"},
		"OtherCluster": {reason: "a snapshot has brought the record along", stored: history.Records{{ClusterID: "b", Time: at}}},
		"Unreadable":   {reason: "that stops no join", stored: own, unreadable: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, store := newBox(t), &etcdtest.MemoryStore{}
				store.Answer("etcd-1", etcd.Probed{HasLeader: !c.unreadable})
				if c.stored != nil {
					data, err := c.stored.Encode()
					b.must(err)
					store.Put(history.Key, data)
				}
				m, atStart := b.member(), history.History{Damaged: true}
				m.Dial = func(context.Context, []string) (etcd.Cluster, func() error, error) {
					return withKeys{b.etcd, store}, func() error { return nil }, nil
				}
				m.Machine.Put = func(ctx context.Context, in etcd.Initial) error {
					atStart = history.Read(ctx, b)
					return b.put(ctx, in)
				}
				var o outcome
				b.must(m.Apply(workflow.Reporting(t.Context(), "join", func(e workflow.Event) { o.told = append(o.told, e.Reason) }, time.Now)))
				if diff := cmp.Diff(history.History{Records: c.want}, atStart); diff != "" || b.roles() != "etcd-1 voter, etcd-2 voter" {
					t.Errorf("%s: %s; -want +got\n%s", c.reason, b.roles(), diff)
				}
				if o.tells("may not know of the cluster's recoveries") != c.unreadable {
					t.Errorf("%s: it told %q", c.reason, o.told)
				}
			})
		})
	}
}
