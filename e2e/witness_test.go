//go:build e2e && soak

package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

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

func (w *witness) hasSpare(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	list, err := w.client.MemberList(ctx)
	if err != nil {
		return false
	}
	voters, answering := 0, 0
	for _, m := range list.Members {
		if !m.IsLearner {
			voters++
			if _, err := w.client.Status(ctx, m.ClientURLs[0]); err == nil {
				answering++
			}
		}
	}
	return answering-1 > voters/2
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
