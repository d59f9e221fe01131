package addons

import (
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/nodedns"
	"github.com/hactl/hactl/internal/controlplane/failover"
)

// daemonSet returns the wanted one. It follows the Deployment that runs, with the user's patches and edits.
// Each of the two is restarted by itself.
func (n *nodeDNS) daemonSet() *appsv1.DaemonSet {
	pod := n.deployment.Spec.Template.DeepCopy()
	delete(pod.Annotations, restartedAt)
	if n.set != nil && n.set.Spec.Template.Annotations[restartedAt] != "" {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, restartedAt, n.set.Spec.Template.Annotations[restartedAt])
	}
	pod.Labels = nodedns.Like(pod)
	pod.Spec.Affinity = nil
	pod.Spec.TopologySpreadConstraints = nil
	pod.Spec.NodeSelector = map[string]string{corev1.LabelOSStable: "linux"}
	pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	pod.Spec.PriorityClassName = "system-node-critical"
	if n.set == nil || isProbedOften(&n.set.Spec.Template) { // no pod is replaced only for this
		probeOften(pod)
	}
	own := map[string]string{nodedns.Label: "true"}
	return &appsv1.DaemonSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "DaemonSet"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: failover.DNSName, Labels: maps.Clone(own)},
		Spec:       appsv1.DaemonSetSpec{Selector: &metav1.LabelSelector{MatchLabels: own}, Template: *pod},
	}
}

// CoreDNS fails its first probe, so with the default period, each new node would wait 10 s for its DNS pod.
const (
	defaultPeriod = 10
	shortPeriod   = 2
)

// probeOften shortens a default period of the readiness probe. A pod still has as long to recover from a failure.
func probeOften(pod *corev1.PodTemplateSpec) {
	for _, c := range pod.Spec.Containers {
		if probe := c.ReadinessProbe; probe != nil && probe.PeriodSeconds == defaultPeriod {
			probe.PeriodSeconds = shortPeriod
			probe.FailureThreshold *= defaultPeriod / shortPeriod
		}
	}
}

func isProbedOften(pod *corev1.PodTemplateSpec) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return c.ReadinessProbe != nil && c.ReadinessProbe.PeriodSeconds == shortPeriod
	})
}

// templateDifference names the first part in which two templates differ, "" if they are equal. Both must have
// the defaults of the API server, which are the same for Deployments and DaemonSets.
func templateDifference(have, want *corev1.PodTemplateSpec) string {
	switch same := equality.Semantic.DeepEqual; {
	case imagesOf(have) != imagesOf(want):
		return "another image"
	case !same(have.Spec.Volumes, want.Spec.Volumes):
		return "other volumes"
	case !same(have.Spec.Containers, want.Spec.Containers):
		return "other settings of its containers"
	case !same(have, want):
		return "other settings of its pods"
	}
	return ""
}

func imagesOf(pod *corev1.PodTemplateSpec) (images string) {
	for _, c := range pod.Spec.Containers {
		images += c.Image + " "
	}
	return images
}
