package staticpods_test

import (
	"context"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/internal/node/staticpods"
)

func TestAskSendsTheHeadersOfTheProbe(t *testing.T) {
	probe := func(path, token string) *corev1.Probe {
		headers := []corev1.HTTPHeader{{Name: "Authorization", Value: token}}
		get := &corev1.HTTPGetAction{Path: path, Port: intstr.FromInt32(80), HTTPHeaders: headers}
		return &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: get}}
	}
	container := corev1.Container{LivenessProbe: probe("/livez", "first"), ReadinessProbe: probe("/readyz", "second")}
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container}}}
	for path, want := range map[string]string{"/livez": "first", "/readyz": "second", "/healthz": "first"} {
		got := ""
		err := staticpods.Ask(t.Context(), pod, "http://127.0.0.1:80"+path, func(ctx context.Context, _ string) error {
			got = staticpods.Headers(ctx).Get("Authorization")
			return nil
		})
		if err != nil || got != want {
			t.Errorf("%s gets %q, want %q: %v", path, got, want, err)
		}
	}
}
