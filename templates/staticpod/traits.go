package staticpod

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/config/release"
)

// FlexVolume is the name of the controller manager's volume with flex volume plugins.
const FlexVolume = "flexvolume-dir"

// TraitsOf returns the defaults of earlier versions of kubeadm that a pod shows.
func TraitsOf(pod *corev1.Pod) release.Traits {
	c := Main(pod)
	mounts := func(name string) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == name })
	}
	traits := release.Traits(0).
		With(release.FlexVolumeMount, mounts(FlexVolume)).
		With(release.WholePKIMount, mounts("etc-pki")).
		With(release.SortedFlags, slices.Equal(c.Command, Sorted(c.Command)))
	named := slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == probePort })
	for _, probe := range []*corev1.Probe{c.LivenessProbe, c.StartupProbe} {
		if probe == nil || probe.HTTPGet == nil {
			continue
		}
		if !named && probe.HTTPGet.Port.Type == intstr.Int {
			traits |= release.NumberedProbePorts
		}
		if c.ReadinessProbe == nil && strings.HasPrefix(probe.HTTPGet.Path, "/health") {
			traits |= release.SchedulerHealthz | release.EtcdHealthProbes
		}
	}
	return traits
}
