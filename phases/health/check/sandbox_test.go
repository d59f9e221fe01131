package check

import (
	"encoding/json"
	"net/url"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestATenantsOwnMistakeIsNoFinding(t *testing.T) {
	tiny := corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("128m")}}
	for name, change := range map[string]func(*corev1.Pod){
		"":          func(*corev1.Pod) {},
		"runtime":   func(p *corev1.Pod) { p.Spec.RuntimeClassName = new("missing") },
		"sysctl":    func(p *corev1.Pod) { p.Spec.SecurityContext = &corev1.PodSecurityContext{Sysctls: []corev1.Sysctl{{}}} },
		"users":     func(p *corev1.Pod) { p.Spec.HostUsers = new(false) },
		"bandwidth": func(p *corev1.Pod) { p.Annotations = map[string]string{"kubernetes.io/ingress-bandwidth": "1"} },
		"limit":     func(p *corev1.Pod) { p.Spec.Containers = []corev1.Container{{Resources: tiny}} },
		"pod limit": func(p *corev1.Pod) { p.Spec.Resources = &tiny },
		"host name": func(p *corev1.Pod) { p.Spec.SetHostnameAsFQDN = new(true) },
		"group":     func(p *corev1.Pod) { p.Spec.SecurityContext = &corev1.PodSecurityContext{RunAsGroup: new(int64(1))} },
		"seccomp": func(p *corev1.Pod) {
			p.Spec.SecurityContext = &corev1.PodSecurityContext{SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeLocalhost}}
		},
	} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}, Spec: corev1.PodSpec{NodeName: "w-1"}}
		pod.Status.Phase = corev1.PodPending
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReadyToStartContainers, Status: corev1.ConditionFalse}}
		change(pod)
		api := kubetest.NewMemory()
		if err := api.Set(pod); err != nil {
			t.Fatal(err)
		}
		now := time.Now().Add(time.Hour)
		event := corev1.Event{InvolvedObject: corev1.ObjectReference{Namespace: "shop", Name: "web"}, LastTimestamp: metav1.NewTime(now)}
		query := url.Values{"fieldSelector": {"type=Warning,reason=FailedCreatePodSandBox"}, "limit": {mostEvents}}
		for _, path := range []string{"/api/v1/events", "/api/v1/events?" + query.Encode()} {
			api.HandleRaw(path, func() ([]byte, error) { return json.Marshal(corev1.EventList{Items: []corev1.Event{event}}) })
		}
		if findings := FailingPods(t.Context(), api, now).Findings; (len(findings) > 0) != (name == "") {
			t.Errorf("%q: the findings are %+v", name, findings)
		}
	}
}

func TestALabelDoesNotMakeATenantsPodsAgents(t *testing.T) {
	for namespace, isAgent := range map[string]bool{"kube-system": true, "shop": false} {
		labels := map[string]string{"k8s-app": proxyName}
		set := appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: namespace}, Status: appsv1.DaemonSetStatus{NumberUnavailable: 1}}
		set.Spec.Selector = &metav1.LabelSelector{MatchLabels: labels}
		set.Spec.Template.Labels = labels
		api := kubetest.NewMemory()
		if err := api.Set(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "a", Labels: labels}}); err != nil {
			t.Fatal(err)
		}
		if got := unreadyAgents(t.Context(), api, []appsv1.DaemonSet{set}); (len(got) > 0) != isAgent {
			t.Errorf("%s: %d agents", namespace, len(got))
		}
	}
}
