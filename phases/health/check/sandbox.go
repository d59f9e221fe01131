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
	hasLongName := p.Spec.SetHostnameAsFQDN != nil && *p.Spec.SetHostnameAsFQDN
	hasOwnUsers := p.Spec.HostUsers != nil && !*p.Spec.HostUsers
	if p.Spec.RuntimeClassName != nil || hasLongName || hasOwnUsers || mayBeRefused(p.Spec.SecurityContext) {
		return true
	}
	if p.Spec.Resources != nil && hasTinyLimit(*p.Spec.Resources) {
		return true
	}
	return slices.ContainsFunc(p.Spec.Containers, func(c corev1.Container) bool { return hasTinyLimit(c.Resources) })
}

// mayBeRefused reports whether a security context names what a node may lack, or a group without a user.
func mayBeRefused(c *corev1.PodSecurityContext) bool {
	if c == nil {
		return false
	}
	hasOwnProfile := c.SeccompProfile != nil && c.SeccompProfile.Type == corev1.SeccompProfileTypeLocalhost
	lacksUser := c.RunAsGroup != nil && c.RunAsUser == nil
	return len(c.Sysctls) > 0 || c.SELinuxOptions != nil || hasOwnProfile || lacksUser
}

func hasTinyLimit(r corev1.ResourceRequirements) bool {
	limit, isSet := r.Limits[corev1.ResourceMemory]
	return isSet && limit.Value() < leastSandboxMemory
}
