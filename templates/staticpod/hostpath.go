package staticpod

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// HostPath returns the path on the node behind a path in the component's container. It returns
// the path itself and false if no hostPath volume holds it.
func HostPath(pod *corev1.Pod, inside string) (string, bool) {
	file, mounted, longest := inside, false, -1
	for _, m := range Main(pod).VolumeMounts {
		at := strings.TrimSuffix(path.Clean(m.MountPath), "/") + "/"
		rest, below := strings.CutPrefix(path.Clean(inside)+"/", at)
		if !below || len(at) <= longest {
			continue
		}
		file, mounted, longest = inside, false, len(at)
		for _, v := range pod.Spec.Volumes {
			if v.Name == m.Name && v.HostPath != nil {
				file, mounted = path.Join(v.HostPath.Path, m.SubPath, rest), true
			}
		}
	}
	return file, mounted
}

// Main returns the component's container: the one that is named like the pod, or else the first.
// It is empty if the pod has none.
func Main(pod *corev1.Pod) *corev1.Container {
	list := pod.Spec.Containers
	if len(list) == 0 {
		return &corev1.Container{}
	}
	return &list[max(0, slices.IndexFunc(list, func(c corev1.Container) bool { return c.Name == pod.Name }))]
}

// ProbePort returns the number of the port that a container's probe asks.
func ProbePort(c *corev1.Container, probe *corev1.HTTPGetAction) int {
	for _, p := range c.Ports {
		if probe.Port.StrVal != "" && p.Name == probe.Port.StrVal {
			return int(p.ContainerPort)
		}
	}
	return int(probe.Port.IntVal)
}
