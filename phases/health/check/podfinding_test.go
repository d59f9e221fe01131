package check

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestOtherFindingsHideNoUnreadyDNS(t *testing.T) {
	for name, test := range map[string]struct {
		// namespace and node are those of a pod without a sandbox.
		namespace, node string
		want            []string
	}{
		"TenantBesideIt": {"shop", "cp", []string{TenantPods + ": cp", DNSPods + ": cp"}},
		"OtherNode":      {"kube-system", "w-1", []string{SystemPods + ": w-1", DNSPods + ": cp"}},
		"SameNode":       {"kube-system", "cp", []string{SystemPods + ": cp"}},
	} {
		c := newControlPlane()
		c.now = c.now.Add(time.Hour) // the API gives each pod the real time of its creation
		dns := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "dns", Labels: map[string]string{"k8s-app": dnsName}}}
		dns.Spec.NodeName = "cp"
		dns.Status.Conditions = []corev1.PodCondition{
			{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: c.ago(time.Hour)},
		}
		stuck := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: test.namespace, Name: "web"}, Spec: corev1.PodSpec{NodeName: test.node}}
		stuck.Status.Phase = corev1.PodPending
		stuck.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReadyToStartContainers, Status: corev1.ConditionFalse}}
		api := kubetest.NewMemory()
		if api.Set(c.node) != nil || api.Set(dns) != nil || api.Set(stuck) != nil {
			t.Fatal("the API refuses an object")
		}
		event := corev1.Event{InvolvedObject: corev1.ObjectReference{Namespace: test.namespace, Name: "web"}, LastTimestamp: c.ago(0)}
		query := url.Values{"fieldSelector": {"type=Warning,reason=FailedCreatePodSandBox"}, "limit": {mostEvents}}
		for _, path := range []string{"/api/v1/events", "/api/v1/events?" + query.Encode()} {
			api.HandleRaw(path, func() ([]byte, error) { return json.Marshal(corev1.EventList{Items: []corev1.Event{event}}) })
		}
		var got []string
		for _, f := range FailingPods(t.Context(), api, c.now).Findings {
			got = append(got, f.Thing+": "+strings.Join(f.Affected, ","))
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
