// Package podparts lists the parts of the pod network that hactl installs. Whatever pulls, bundles, updates or restarts
// that network goes through this list.
package podparts

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/release"
)

// Part is a DaemonSet in kube-system with one container.
type Part struct {
	// Software is also the name of the container, and of the image.
	Software release.Software
	// Object is the name of the DaemonSet and of its other objects, and the label k8s-app of its pods.
	Object string
	// Repository has the image, unless the cluster has one of its own.
	Repository string
}

// The parts.
var (
	Flannel  = Part{Software: release.Flannel, Object: "hactl-flannel", Repository: "ghcr.io/flannel-io"}
	Policies = Part{Software: release.KubeRouter, Object: "hactl-network-policies", Repository: "docker.io/cloudnativelabs"}
)

// All returns the parts, in the order in which they are updated.
func All() []Part { return []Part{Flannel, Policies} }

// Objects returns the names of their DaemonSets.
func Objects() (names []string) {
	for _, p := range All() {
		names = append(names, p.Object)
	}
	return names
}

// Named returns the part with a name, if there is one.
func Named(name string) (Part, bool) {
	i := slices.IndexFunc(All(), func(p Part) bool { return p.Name() == name })
	if i < 0 {
		return Part{}, false
	}
	return All()[i], true
}

// Name is the one by which users choose its version.
func (p Part) Name() string { return string(p.Software) }

// Image returns the image in a repository. An empty repository or version means the usual one.
func (p Part) Image(repository, version string) string {
	return cmp.Or(repository, p.Repository) + "/" + p.Name() + ":" + cmp.Or(version, p.Software.Default())
}

// Runs reports whether an image is the part's, in any repository and version.
func (p Part) Runs(image string) bool { return strings.Contains(image, "/"+p.Name()+":") }
