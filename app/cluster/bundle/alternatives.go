package bundle

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	remotetransport "github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// preferredImages returns the images that hactl takes if it can, by the earlier ones that also do, and that an
// existing cluster may run.
func preferredImages(s *spec.Spec, from string) (map[string]string, error) {
	var pairs [][2]string
	if s.Versions[nodeinfo.Flannel] == "" {
		pairs = append(pairs, [2]string{podnetwork.FallbackImage(&s.Cluster), podnetwork.Image(&s.Cluster, "")})
	}
	for _, version := range way(from, s.Cluster.Version) {
		r := release.Nearest(version)
		for _, tag := range []string{r.Etcd, etcdupgrade.Goal(r)} {
			if !s.Cluster.ChoosesEtcd() {
				pairs = append(pairs, [2]string{etcdImage(s.Cluster, tag), etcdImage(s.Cluster, release.Etcd(tag).NewestTag())})
			}
		}
	}
	preferred := map[string]string{}
	for _, pair := range pairs {
		earlier, err := canonical(pair[:1])
		if err != nil {
			return nil, err
		}
		later, err := canonical(pair[1:])
		if err != nil {
			return nil, err
		}
		preferred[earlier[0]] = later[0]
	}
	return preferred, nil
}

func etcdImage(c config.Cluster, tag string) string {
	c.Running.Etcd = tag
	return c.EtcdImage()
}

// offered returns the alternatives that are there. Without any, it returns the first, which is then missing.
func offered[T comparable](isThere func(T) bool, alternatives ...T) []T {
	there := slices.DeleteFunc(slices.Clone(alternatives), func(one T) bool { return !isThere(one) })
	if len(there) == 0 {
		return alternatives[:1]
	}
	return there
}

// needs is needsOf with the alternatives that the bundle has. The hosts choose among them.
func (b *Bundle) needs(s *spec.Spec, d Demand) (needs, error) {
	n, err := needsOf(s, d)
	var chosen needs
	hasFile := func(f prepare.File) bool { return b.Files[f.Name].Hex != "" }
	for _, f := range n.files {
		chosen.files = append(chosen.files, offered(hasFile, f.Alternatives()...)...)
	}
	chosen.files = append(chosen.files, d.fixes.files(d.Arch)...)
	for _, name := range n.images {
		preferred := n.preferred[name]
		switch {
		case preferred == "":
			chosen.images = append(chosen.images, name)
		case b.hasImage(preferred), b.hasImage(name), d.From != s.Cluster.Version: // an upgrade takes no other
			chosen.images = append(chosen.images, offered(b.hasImage, preferred, name)...)
		default:
			chosen.images = append(chosen.images, b.otherPatch(preferred))
		}
	}
	if controller, _ := controllerImage(s); b.lacksController(s) {
		chosen.images = slices.DeleteFunc(chosen.images, func(name string) bool { return name == controller })
	}
	slices.Sort(chosen.images)
	chosen.images = slices.Compact(chosen.images)
	return chosen, err
}

// hasImage reports whether the bundle has an image for all of its architectures.
func (b *Bundle) hasImage(name string) bool {
	for _, images := range b.Images {
		if _, has := images[name]; !has {
			return false
		}
	}
	return true
}

// otherPatch returns the newest patch release that the bundle has of an image of etcd, or else the image.
func (b *Bundle) otherPatch(image string) string {
	at := strings.LastIndexByte(image, ':') + 1
	for _, tag := range release.Etcd(image[at:]).PatchTags() {
		if b.hasImage(image[:at] + tag) {
			return image[:at] + tag
		}
	}
	return image
}

// addFirstOffered adds the first of the files that the source has, if any.
func (w *writer) addFirstOffered(ctx context.Context, files []prepare.File) error {
	for _, f := range files {
		if _, _, err := w.Releases.Fetch(ctx, f); err == nil {
			return w.addFile(ctx, f)
		}
	}
	return nil
}

// withPreferred returns the images to write: of an image and the one that hactl prefers, those that the registry has.
func (w *writer) withPreferred(ctx context.Context, n needs, arch string) (images []string) {
	for _, name := range n.images {
		preferred := n.preferred[name]
		if preferred == "" {
			images = append(images, name)
			continue
		}
		_, err := w.find(ctx, name, arch)
		hasEarlier := err == nil
		if hasEarlier {
			images = append(images, name)
		}
		if !hasEarlier || !w.lacks(ctx, preferred, arch) {
			images = append(images, preferred)
		}
	}
	return images
}

// lacks reports whether a registry says that it has no such image.
func (w *writer) lacks(ctx context.Context, name, arch string) bool {
	_, err := w.find(ctx, name, arch)
	refusal, isRefused := errors.AsType[*remotetransport.Error](err)
	return isRefused && refusal.StatusCode == http.StatusNotFound
}
