package drain_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// cluster returns a cluster with a node and its pods; only those with owner "" have none.
func cluster(t *testing.T, cordoned bool, owners map[string]string) *kubetest.Memory {
	t.Helper()
	api := kubetest.NewMemory()
	objects := []kube.Object{&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "w-1"}, Spec: corev1.NodeSpec{Unschedulable: cordoned}}}
	for name, kind := range owners {
		p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID(name)}}
		switch kind {
		case "":
		case "static":
			p.Annotations = map[string]string{corev1.MirrorPodAnnotationKey: "hash"}
		default:
			controller := true
			p.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: kind, Name: "owner", UID: "1", Controller: &controller}}
		}
		objects = append(objects, p)
	}
	for _, obj := range objects {
		if err := api.Put(t.Context(), obj); err != nil {
			t.Fatal(err)
		}
	}
	api.HandleRaw("/api/v1/pods", func() ([]byte, error) {
		var list corev1.PodList
		if err := api.List(context.Background(), &list, "", ""); err != nil {
			return nil, err
		}
		return json.Marshal(list)
	})
	return api
}

func pods(t *testing.T, api kube.API) []string {
	t.Helper()
	var list corev1.PodList
	if err := api.List(t.Context(), &list, "", ""); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, p := range list.Items {
		names = append(names, p.Name)
	}
	return names
}

func TestEvict(t *testing.T) {
	cases := map[string]struct {
		reason   string
		owners   map[string]string
		cordoned bool          // by someone else
		budget   time.Duration // how long one refuses
		left     []string
		says     string // by the error; "" means success
	}{
		"Moved":    {reason: "only what another node can run leaves", owners: map[string]string{"app": "ReplicaSet", "proxy": "DaemonSet", "etcd": "static"}, left: []string{"etcd", "proxy"}},
		"Single":   {reason: "it would be lost", owners: map[string]string{"app": "ReplicaSet", "shell": ""}, left: []string{"app", "shell"}, says: "default/shell"},
		"Budget":   {reason: "a budget may allow it later", owners: map[string]string{"app": "ReplicaSet"}, budget: 20 * time.Second},
		"Refused":  {reason: "and then the budget is named", owners: map[string]string{"app": "ReplicaSet"}, budget: time.Hour, left: []string{"app"}, says: "budget app needs 2 healthy pods"},
		"Cordoned": {reason: "someone wanted that", owners: map[string]string{"app": "ReplicaSet"}, cordoned: true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api, began := cluster(t, c.cordoned, c.owners), time.Now()
				api.Intercept(func(v kube.Verb, _ runtime.Object) error {
					if v != kubetest.Evict || time.Since(began) >= c.budget {
						return nil
					}
					err := apierrors.NewTooManyRequests("no", 0)
					err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: policyv1.DisruptionBudgetCause, Message: "budget app needs 2 healthy pods"}}
					return err
				})
				n := drain.Node{API: api, Name: "w-1", Limit: time.Minute}
				err := n.Evict(t.Context())
				if (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
					t.Errorf("%s: %v", c.reason, err)
				}
				if left := pods(t, api); !slices.Equal(left, c.left) {
					t.Errorf("%s: %q are left, want %q", c.reason, left, c.left)
				}
				node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "w-1"}}
				if err := api.Get(t.Context(), node); err != nil || node.Spec.Unschedulable != (c.says == "") {
					t.Errorf("%s: unschedulable is %v after Evict, %v", c.reason, node.Spec.Unschedulable, err)
				}
				if err := n.Undo(t.Context()); err != nil {
					t.Fatal(err)
				}
				if err := api.Get(t.Context(), node); err != nil || node.Spec.Unschedulable != c.cordoned || drain.Pending(node) {
					t.Errorf("%s: unschedulable is %v after Undo, %v", c.reason, node.Spec.Unschedulable, err)
				}
			})
		})
	}
}

// A namespace that is being deleted refuses evictions, and deletes its pods itself.
func TestEvictFromTerminatingNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := cluster(t, false, map[string]string{"app": "ReplicaSet"})
		api.Intercept(func(v kube.Verb, _ runtime.Object) error {
			if v != kubetest.Evict {
				return nil
			}
			err := apierrors.NewForbidden(corev1.Resource("pods"), "app", nil)
			err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: corev1.NamespaceTerminatingCause}}
			return err
		})
		time.AfterFunc(20*time.Second, func() {
			_ = api.Delete(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "app"}})
		})
		err := drain.Node{API: api, Name: "w-1", Limit: time.Minute}.Evict(t.Context())
		if left := pods(t, api); err != nil || len(left) > 0 {
			t.Errorf("%q are left: %v", left, err)
		}
	})
}
