//go:build linux && e2e && soak

package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
)

// witness writes to etcd wherever its members are, and watches how many of them could fail.
type witness struct {
	client  *clientv3.Client
	stop    context.CancelFunc
	running sync.WaitGroup

	written  []string
	clusters map[uint64]bool
	// exposed is the longest time in which etcd could not have lost a member.
	exposed time.Duration
}

func startWitness(t *testing.T, lab *nodes.Lab, with *nodes.Node) *witness {
	w := &witness{client: etcdClient(t, lab, with), clusters: map[uint64]bool{}}
	var urls []string
	for _, n := range lab.Nodes() {
		urls = append(urls, "https://"+n.Address().String()+":2379")
	}
	w.client.SetEndpoints(urls...)
	var ctx context.Context
	ctx, w.stop = context.WithCancel(t.Context())
	run := time.Now().UnixNano()
	w.running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			limited, cancel := context.WithTimeout(ctx, time.Second)
			key := fmt.Sprintf("/registry/witness/%d/%d", run, i)
			const object = `{"kind": "Witness"}` // which the rehearsal of a snapshot can read
			if r, err := w.client.Put(limited, key, object); err == nil {
				w.written, w.clusters[r.Header.ClusterId] = append(w.written, key), true
			}
			cancel()
			time.Sleep(100 * time.Millisecond)
		}
	})
	w.running.Go(func() {
		for last := time.Now(); ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
			if w.hasSpare(ctx) || ctx.Err() != nil {
				last = time.Now()
			}
			w.exposed = max(w.exposed, time.Since(last))
		}
	})
	return w
}

// hasSpare asks each member on its own, so that one that is joining or leaving hides no other.
func (w *witness) hasSpare(ctx context.Context) bool {
	var asking sync.WaitGroup
	var answering atomic.Int64
	voters := slices.DeleteFunc(w.members(ctx), (*etcdserverpb.Member).GetIsLearner)
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for _, m := range voters {
		asking.Go(func() {
			if _, err := w.client.Status(ctx, m.ClientURLs[0]); err == nil {
				answering.Add(1)
			}
		})
	}
	asking.Wait()
	return int(answering.Load())-1 > len(voters)/2
}

// members returns the list that a quorum confirms, from the first host that answers, or nil.
func (w *witness) members(ctx context.Context) []*etcdserverpb.Member {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	urls := w.client.Endpoints()
	lists := make(chan []*etcdserverpb.Member, len(urls))
	for _, url := range urls {
		go func() {
			conn, err := w.client.Dial(url)
			if err != nil {
				return
			}
			defer conn.Close()
			answer, err := etcdserverpb.NewClusterClient(conn).MemberList(ctx, &etcdserverpb.MemberListRequest{Linearizable: true})
			if err == nil {
				lists <- answer.Members
			}
		}()
	}
	select {
	case list := <-lists:
		return list
	case <-ctx.Done():
		return nil
	}
}

// finish checks that it is the same etcd, and that it has every acknowledged write.
func (w *witness) finish(t *testing.T) {
	t.Helper()
	w.stop()
	w.running.Wait()
	defer w.client.Close()
	stored, err := w.client.Get(t.Context(), "/registry/witness/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		t.Fatal(err)
	}
	has := map[string]bool{}
	for _, kv := range stored.Kvs {
		has[string(kv.Key)] = true
	}
	lost := slices.DeleteFunc(slices.Clone(w.written), func(key string) bool { return has[key] })
	t.Logf("%d writes to etcd were acknowledged, %d are lost; longest time without a member to spare: %s", len(w.written), len(lost), w.exposed.Round(time.Second/10))
	if len(w.written) == 0 || len(lost) > 0 || len(w.clusters) != 1 {
		t.Errorf("lost: %.10q; cluster IDs: %v", lost, w.clusters)
	}
}

// besideClients runs do beside a witness and clients of the API, whose failures it only prints.
func (f *fleetLab) besideClients(t *testing.T, endpoint string, member *nodes.Node, do func()) (exposed time.Duration) {
	t.Helper()
	profile := load.Light()
	profile.Timeout = 10 * time.Second
	clients, err := profile.Start(t.Context(), []byte(must(t, f.Node("cp-1"), "cat", "/etc/kubernetes/admin.conf")), endpoint, f.Dial)
	if err != nil {
		t.Fatal(err)
	}
	w := startWitness(t, f.Lab, member)
	defer func() {
		t.Logf("clients: %s", clients.Stop())
		w.finish(t)
		exposed = w.exposed
	}()
	do()
	return 0
}
