package bundle

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

// controllerImage returns the image of the policy controller, "" if the file excludes it. A new bundle may lack it
// unless the file asks for it.
func controllerImage(s *spec.Spec) (image string, isOptional bool) {
	if s.PodNetwork == "" || s.NetworkPolicies == config.Off {
		return "", false
	}
	version := s.Versions[nodeinfo.KubeRouter]
	image = podnetwork.ImageOf(podparts.Policies, &s.Cluster, version)
	if names, err := canonical([]string{image}); err == nil { // needsOf reports the error
		image = names[0]
	}
	return image, s.NetworkPolicies == config.Unset && version == ""
}

// lacksController reports whether the bundle lacks the image of the policy controller, as an older one does. That stops no run.
func (b *Bundle) lacksController(s *spec.Spec) bool {
	image, _ := controllerImage(s)
	return image != "" && !b.hasImage(image)
}

// withoutLackingController leaves out an optional image of the policy controller that the registry does not have.
func (w *writer) withoutLackingController(ctx context.Context, images []string, arch string) []string {
	image, isOptional := controllerImage(w.Spec)
	if isOptional && slices.Contains(images, image) && w.lacks(ctx, image, arch) {
		w.leftOut = image
		return slices.DeleteFunc(images, func(name string) bool { return name == image })
	}
	return images
}
