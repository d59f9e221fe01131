package member_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/member"
)

const forged = "http://192.0.2.66:2379"

// mirrorPod is made by a worker's kubelet, which may choose any label and
// annotation.
func (w *world) mirrorPod() {
	err := w.api.Set(
		&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "worker-1"}},
		&corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: "kube-system", Name: "web-worker-1",
				Labels:      map[string]string{"component": "etcd", "tier": "control-plane"},
				Annotations: map[string]string{"kubeadm.kubernetes.io/etcd.advertise-client-urls": forged},
			},
			Spec: corev1.PodSpec{NodeName: "worker-1", Containers: []corev1.Container{{Name: "c", Command: []string{"sleep"}}}},
		})
	if err != nil {
		w.t.Fatal(err)
	}
}

// TestJoinDespiteHostileWorker: a worker's mirror pod neither stops a join nor
// is its URL dialed.
func TestJoinDespiteHostileWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "--max-learners=4")
		w.mirrorPod()
		task := w.node(2).task()
		dial := task.Etcd
		task.Etcd = func(ctx context.Context, urls []string) (etcd.Cluster, func() error, error) {
			if strings.Contains(strings.Join(urls, " "), "192.0.2.66") {
				t.Errorf("etcd is dialed at %v", urls)
			}
			return dial(ctx, urls)
		}
		if o := do(t.Context(), member.JoinPhase(), task); o.err != nil {
			t.Errorf("join of cp-2: %v", o.err)
		}
	})
}

// TestResetAsksOwnCluster: reset of a voting member neither asks a worker's
// etcd nor believes one of another cluster.
func TestResetAsksOwnCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := w.node(2)
		if o := n.join(t.Context()); o.err != nil {
			t.Fatal(o.err)
		}
		w.mirrorPod()
		join := n.task()
		task := &member.RemoveTask{
			Files: n, NodeName: "cp-2", Timeouts: join.Timeouts, Dir: dir, DataDir: "/var/lib/etcd", API: w.api,
			Etcd: func(_ context.Context, urls []string) (etcd.Cluster, func() error, error) {
				if strings.Contains(strings.Join(urls, " "), "192.0.2.66") {
					t.Errorf("etcd is dialed at %v", urls)
				}
				return stranger{etcdtest.NewMemory("worker", "https://192.0.2.66:2380")}, func() error { return nil }, nil
			},
		}
		before := w.members()
		o := do(t.Context(), member.RemovePhase(), task)
		if o.err == nil || o.end == workflow.Unchanged || !strings.Contains(o.err.Error(), "cluster ID") {
			t.Errorf("reset: %v, error %v", o.end, o.err)
		}
		if got := w.members(); got != before {
			t.Errorf("members before: %s; after: %s", before, got)
		}
	})
}

// stranger is the etcd of another cluster.
type stranger struct{ etcd.Cluster }

func (s stranger) Health(ctx context.Context) (etcd.Report, error) {
	r, err := s.Cluster.Health(ctx)
	r.ClusterID = 0x66
	return r, err
}
