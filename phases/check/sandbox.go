package check

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// leastSandboxMemory is about what the runtime needs to start a sandbox, in bytes.
const leastSandboxMemory = 16 << 20

// shapesItsSandbox reports whether a pod has a setting that can keep it from getting a sandbox on a healthy node.
func shapesItsSandbox(p corev1.Pod) bool {
	for key := range p.Annotations {
		if strings.HasSuffix(key, "-bandwidth") || key == "k8s.v1.cni.cncf.io/networks" {
			return true
		}
	}
	hasSysctls := p.Spec.SecurityContext != nil && len(p.Spec.SecurityContext.Sysctls) > 0
	hasOwnUsers := p.Spec.HostUsers != nil && !*p.Spec.HostUsers
	if p.Spec.RuntimeClassName != nil || hasSysctls || hasOwnUsers {
		return true
	}
	if p.Spec.Resources != nil && hasTinyLimit(*p.Spec.Resources) {
		return true
	}
	return slices.ContainsFunc(p.Spec.Containers, func(c corev1.Container) bool { return hasTinyLimit(c.Resources) })
}

func hasTinyLimit(r corev1.ResourceRequirements) bool {
	limit, isSet := r.Limits[corev1.ResourceMemory]
	return isSet && limit.Value() < leastSandboxMemory
}
