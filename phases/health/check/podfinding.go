package check

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
)

const (
	dnsApp     = "cluster DNS"
	podsPrefix = "pods of "
)

// The things of findings about pods, apart from those of the network's agents.
const (
	DNSPods = podsPrefix + dnsApp
	// SystemPods and TenantPods get no sandbox. The owner of a pod can cause that, and can write its events.
	SystemPods = podsPrefix + metav1.NamespaceSystem
	TenantPods = podsPrefix + "other namespaces"
)

// aboutApp returns a finding about the pods of one application.
func aboutApp(pods []corev1.Pod, what, why string) faults.Finding {
	return faults.Finding{
		Code: faults.PodsFailing, Node: onlyNode(nodeNames(pods)), Affected: affected(pods), Thing: podsPrefix + appOf(pods[0]),
		What: what, Why: why,
	}
}

// aboutSandboxes returns the finding about pods without a sandbox. Those of kube-system decide what it is about.
func aboutSandboxes(pods []corev1.Pod, why string) faults.Finding {
	f := aboutApp(pods, "pods do not start on "+nodesOf(pods), why)
	f.Thing = TenantPods
	own := slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool { return p.Namespace != metav1.NamespaceSystem })
	if len(own) > 0 {
		f.Thing = SystemPods
		f.Affected = affected(own)
	}
	return f
}

func affected(pods []corev1.Pod) []string {
	names := slices.DeleteFunc(nodeNames(pods), func(name string) bool { return name == "" })
	slices.Sort(names)
	return slices.Compact(names)
}

// unexplained leaves out the unready pods of whose nodes a finding says more.
func unexplained(pods []corev1.Pod, findings []faults.Finding) []corev1.Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool {
		saysMore := func(f faults.Finding) bool {
			return f.Thing != TenantPods && (p.Spec.NodeName == "" || slices.Contains(f.Affected, p.Spec.NodeName))
		}
		return !ready(p) && slices.ContainsFunc(findings, saysMore)
	})
}
