package recover

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/phases/controlplane/ready"
	"github.com/hactl/hactl/phases/etcd/recovery"
)

// TestRecoverNodes: the old data says that all nodes are ready. Only those whose kubelets
// report no more are removed.
func TestRecoverNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := kubetest.NewMemory()
		set := func(name, role string) {
			t.Helper()
			node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{role: ""}}}
			node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
			if err := api.Set(node); err != nil {
				t.Fatal(err)
			}
		}
		report := func(name string) {
			now := metav1.NewMicroTime(time.Now())
			l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: name}}
			l.Spec.RenewTime = &now
			if err := api.Set(l); err != nil {
				t.Error(err)
			}
		}
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			set(name, config.ControlPlaneRole)
			report(name)
		}
		set("worker-1", "worker")
		time.AfterFunc(10*time.Second, func() { report("cp-3") })

		r := &Recovering{recovery: recovery.Task{Node: staticpods.Node{Name: "cp-1"}, Now: time.Now}, ready: ready.Task{API: api}}
		if err := removeLost(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		var left []string
		list := &corev1.NodeList{}
		if err := api.List(t.Context(), list, "", ""); err != nil {
			t.Fatal(err)
		}
		for _, n := range list.Items {
			left = append(left, n.Name)
		}
		if diff := cmp.Diff([][]string{{"cp-1", "cp-3", "worker-1"}, {"cp-2"}, {"cp-3"}}, [][]string{left, r.result.Removed, r.result.Running}); diff != "" {
			t.Errorf("left, removed, running: -want +got\n%s", diff)
		}
	})
}

// TestRecoverWorker: a node without etcd cannot recover a cluster.
func TestRecoverWorker(t *testing.T) {
	w := apptest.NewWorld(t)
	_, err := Recover(t.Context(), &app.App{Ports: w.Ports()}, Input{}, func(string) {}, apptest.Silent)
	if x := app.Explain(err); x.Code != faults.CodeUsage || !strings.Contains(x.What, "no member of etcd") {
		t.Errorf("%+v", x)
	}
}
