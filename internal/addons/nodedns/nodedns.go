// Package nodedns finds the rules for CoreDNS that collide with the DNS pods of the nodes. Those pods have
// CoreDNS's labels, because its Service and NetworkPolicies select them. It changes nothing.
package nodedns

import (
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Label tells the pods of the DaemonSet from those of the Deployment.
const Label = "hactl.io/node-dns"

const (
	thePods       = "the pods of the DaemonSet " + failover.DNSName
	requiredTerms = "/spec/template/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution"
)

// Pods has the labels of the nodes' DNS pods.
type Pods labels.Set

// Collisions returns the budgets of kube-system and the anti-affinities that would hinder a Deployment's pods.
func (own Pods) Collisions(d *appsv1.Deployment, budgets []policyv1.PodDisruptionBudget) (list []nodeinfo.DNSCollision) {
	pod := &corev1.Pod{Spec: d.Spec.Template.Spec}
	pod.Labels = labels.Merge(d.Spec.Template.Labels, labels.Set{appsv1.DefaultDeploymentUniqueLabelKey: "hash"})
	for i := range budgets {
		if selects(budgets[i].Spec.Selector, pod.Labels) {
			list = append(list, own.WithBudget(&budgets[i])...)
		}
	}
	return append(list, own.WithAffinity(d.Name, pod)...)
}

// WithBudget returns a collision if a budget of kube-system selects the pods and needs their controller's scale.
// A DaemonSet has none, so such a budget allows no eviction at all (kubernetes v1.37,
// pkg/controller/disruption/disruption.go, getExpectedPodCount).
func (own Pods) WithBudget(b *policyv1.PodDisruptionBudget) []nodeinfo.DNSCollision {
	hasPercentage := b.Spec.MinAvailable != nil && b.Spec.MinAvailable.Type == intstr.String
	needsScale := b.Spec.MaxUnavailable != nil || hasPercentage
	if !needsScale || !selects(b.Spec.Selector, own) {
		return nil
	}
	return []nodeinfo.DNSCollision{{
		What:    "the disruption budget " + textfile.Foreign(b.Name) + " also selects " + thePods,
		Effect:  "a DaemonSet has no scale, so with them the budget allows no eviction, and drains hang",
		Command: narrow("poddisruptionbudget", b.Name, "/spec/selector", b.Spec.Selector),
	}}
}

// WithAffinity returns a collision for each required anti-affinity that keeps a pod of a Deployment in kube-system
// away from the pods.
func (own Pods) WithAffinity(deployment string, pod *corev1.Pod) (list []nodeinfo.DNSCollision) {
	affinity := pod.Spec.Affinity
	if affinity == nil || affinity.PodAntiAffinity == nil {
		return nil
	}
	for i, term := range affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
		if !coversSystem(term) || !selects(term.LabelSelector, own) || !own.fitKeys(term, pod.Labels) {
			continue
		}
		list = append(list, nodeinfo.DNSCollision{
			What:    "the required anti-affinity of the Deployment " + textfile.Foreign(deployment) + " also selects " + thePods,
			Effect:  "with one of them on each node, no node takes a new pod of the Deployment",
			Command: narrow("deployment", deployment, fmt.Sprintf("%s/%d/labelSelector", requiredTerms, i), term.LabelSelector),
		})
	}
	return list
}

// Like returns the labels of the DNS pods that follow a Deployment's template.
func Like(template *corev1.PodTemplateSpec) Pods {
	return Pods(labels.Merge(template.Labels, labels.Set{Label: "true"}))
}

func selects(s *metav1.LabelSelector, set map[string]string) bool {
	selector, err := metav1.LabelSelectorAsSelector(s)
	return err == nil && selector.Matches(labels.Set(set))
}

// coversSystem reports whether a term of a pod in kube-system is about that namespace.
func coversSystem(term corev1.PodAffinityTerm) bool {
	namesNone := len(term.Namespaces) == 0 && term.NamespaceSelector == nil
	isNamed := slices.Contains(term.Namespaces, metav1.NamespaceSystem)
	isSelected := selects(term.NamespaceSelector, map[string]string{corev1.LabelMetadataName: metav1.NamespaceSystem})
	return namesNone || isNamed || isSelected
}

// fitKeys applies matchLabelKeys and mismatchLabelKeys, which count only where the term's pod has that label.
func (own Pods) fitKeys(term corev1.PodAffinityTerm, other map[string]string) bool {
	for key, value := range other {
		mustMatch := slices.Contains(term.MatchLabelKeys, key)
		mustDiffer := slices.Contains(term.MismatchLabelKeys, key)
		matches := own[key] == value
		if mustMatch && !matches {
			return false
		}
		if mustDiffer && matches {
			return false
		}
	}
	return true
}

// narrow returns the command that excludes the pods from the selector at a path, and keeps its other conditions.
func narrow(kind, name, path string, s *metav1.LabelSelector) string {
	if len(validation.IsDNS1123Subdomain(name)) > 0 { // a budget's name may have a shell's special characters
		name = "NAME"
	}
	path += "/matchExpressions"
	value := `{"key":"` + Label + `","operator":"DoesNotExist"}`
	if len(s.MatchExpressions) == 0 {
		value = "[" + value + "]"
	} else {
		path += "/-"
	}
	return fmt.Sprintf(`kubectl -n kube-system patch %s/%s --type json -p '[{"op":"add","path":%q,"value":%s}]'`, kind, name, path, value)
}
