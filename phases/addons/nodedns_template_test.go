package addons

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

func probedEvery(period, failures int32) corev1.PodTemplateSpec {
	probe := &corev1.Probe{PeriodSeconds: period, FailureThreshold: failures}
	return corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{{ReadinessProbe: probe}}}}
}

func TestNewNodeDNSIsProbedOften(t *testing.T) {
	usual, often, edited := probedEvery(10, 3), probedEvery(2, 15), probedEvery(7, 3)
	for name, c := range map[string]struct {
		deployment corev1.PodTemplateSpec
		have       *corev1.PodTemplateSpec
		want       corev1.PodTemplateSpec
	}{
		"New":              {deployment: usual, want: often},
		"Again":            {deployment: usual, have: &often, want: often},
		"OfEarlierRelease": {deployment: usual, have: &usual, want: usual},
		"UsersPeriod":      {deployment: edited, have: &often, want: edited},
	} {
		n := &nodeDNS{deployment: &appsv1.Deployment{Spec: appsv1.DeploymentSpec{Template: c.deployment}}}
		if c.have != nil {
			n.set = &appsv1.DaemonSet{Spec: appsv1.DaemonSetSpec{Template: *c.have}}
		}
		got := n.daemonSet().Spec.Template.Spec.Containers[0].ReadinessProbe
		if want := c.want.Spec.Containers[0].ReadinessProbe; *got != *want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
