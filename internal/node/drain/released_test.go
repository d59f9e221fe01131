package drain_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// This is what commit 7b74339 stores for a drain whose workloads are not back yet.
func TestReleasedRecordOfADrain(t *testing.T) {
	api := kubetest.NewMemory()
	err := api.Put(t.Context(), &corev1.ConfigMap{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "kube-system", Name: "hactl-awaited-0065abd009780926", Labels: map[string]string{"hactl.io/awaited": "true"},
		},
		Data: map[string]string{"drain": `{"node":"w-1","workloads":[{"apiVersion":"apps/v1","kind":"StatefulSet","namespace":"shop",` +
			`"name":"db","desired":3,"ready":3,"here":1,"movable":1,"allows":"may-go-down,ignore-budget","uid":"u","generation":2}]}`},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []nodeinfo.Drain{{Node: "w-1", Workloads: []nodeinfo.Workload{{
		APIVersion: "apps/v1", Kind: "StatefulSet", Namespace: "shop", Name: "db", Desired: 3, Ready: 3, Here: 1, Movable: 1,
		Allows: nodeinfo.MayGoDown.And(nodeinfo.IgnoreBudget), UID: "u", Generation: 2,
	}}}}
	got, err := drain.Remembered(t.Context(), api)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

// Users have written these words on their workloads since commit 7b74339.
func TestReleasedAnnotation(t *testing.T) {
	allowance, err := nodeinfo.ParseAllowance("may-go-down, not-awaited leave-in-place,ignore-budget")
	if drain.Annotation != "hactl.io/drain" || err != nil || allowance != "may-go-down,not-awaited,leave-in-place,ignore-budget" {
		t.Errorf("%s=%s: %v", drain.Annotation, allowance, err)
	}
}
