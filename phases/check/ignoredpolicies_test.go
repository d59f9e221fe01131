package check_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/phases/check"
	"github.com/hactl/hactl/phases/port/kube/kubetest"
)

func TestIgnoredPolicies(t *testing.T) {
	for images, want := range map[string]bool{
		"ghcr.io/flannel-io/flannel": true,
		"ghcr.io/flannel-io/flannel registry.k8s.io/networking/kube-network-policies": false,
		"docker.io/flannel/flannel quay.io/calico/node":                               false,
		"docker.io/kubeovn/kube-ovn":                                                  false,
	} {
		api, named := kubetest.NewMemory(), metav1.ObjectMeta{Namespace: "shop", Name: "deny"}
		set := &appsv1.DaemonSet{ObjectMeta: named}
		for _, image := range strings.Fields(images) {
			set.Spec.Template.Spec.Containers = append(set.Spec.Template.Spec.Containers, corev1.Container{Image: image})
		}
		err := errors.Join(api.Set(set), api.Set(&networkingv1.NetworkPolicy{ObjectMeta: named}))
		advice := fmt.Sprint(check.IgnoredPolicies(t.Context(), api))
		if err != nil || strings.Contains(advice, "shop/deny") != want {
			t.Errorf("%s: %s, %v", images, advice, err)
		}
	}
}
