package addons

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// stallProxy gives three nodes a kube-proxy of an earlier template. No controller replaces them.
func stallProxy(t *testing.T, api *kubetest.Memory, deadNode string) {
	t.Helper()
	set := &appsv1.DaemonSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: KubeProxy, Annotations: map[string]string{appsv1.DeprecatedTemplateGeneration: "2"}},
		Spec:       appsv1.DaemonSetSpec{Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"k8s-app": KubeProxy}}},
		Status:     appsv1.DaemonSetStatus{DesiredNumberScheduled: 3},
	}
	noError(t, api.Set(set))
	noError(t, api.Get(t.Context(), set))
	for _, name := range []string{"a", "b", "c"} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		if name != deadNode {
			node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		}
		noError(t, api.Set(node))
		noError(t, api.Set(&corev1.Pod{Spec: corev1.PodSpec{NodeName: name}, ObjectMeta: metav1.ObjectMeta{
			Namespace: "kube-system", Name: "kube-proxy-" + name,
			Labels:          map[string]string{"k8s-app": KubeProxy, "pod-template-generation": "1"},
			OwnerReferences: []metav1.OwnerReference{{UID: set.UID, Controller: new(true)}},
		}}))
	}
}

func TestOutdatedPodsOfReadyNodesAreNamed(t *testing.T) {
	_, api := newTask()
	stallProxy(t, api, "c")
	want := []nodeinfo.OutdatedPods{{DaemonSet: KubeProxy, Nodes: []string{"a", "b"}, Stalled: true}}
	if diff := cmp.Diff(want, Outdated(t.Context(), api, []string{"c"})); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestOnlyAStalledProxyOfHactlsIsRolled(t *testing.T) {
	for _, c := range []struct {
		reason, deadNode string
		disabled         bool
		deleted          int
	}{
		{"the first new pod never comes, so no other is touched", "c", false, 1},
		{"the controller needs no help", "", false, 0},
		{"the DaemonSet is the user's", "c", true, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			task, api := newTask()
			task.Cluster.ProxyDisabled = c.disabled
			stallProxy(t, api, c.deadNode)
			fault, failed := errors.AsType[*faults.Fault](task.rollPastBadNodes(t.Context()))
			var left corev1.PodList
			noError(t, api.List(t.Context(), &left, "kube-system", ""))
			if 3-len(left.Items) != c.deleted || failed != (c.deleted > 0) || failed && fault.Code() != faults.CodeTimeout {
				t.Errorf("%s: %d pods are deleted, want %d; error: %v", c.reason, 3-len(left.Items), c.deleted, fault)
			}
		})
	}
}

// unlistable refuses all lists.
type unlistable struct{ kube.API }

func (unlistable) List(context.Context, runtime.Object, string, string) error {
	return apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("by a policy"))
}

func TestUnknownNodesDoNotCountAsReady(t *testing.T) {
	task, api := newTask()
	task.API = unlistable{api}
	if err := task.rollPastBadNodes(t.Context()); !apierrors.IsForbidden(err) {
		t.Errorf("got %v", err)
	}
}
