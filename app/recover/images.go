package recover

import (
	"cmp"
	"context"
	"fmt"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/shared/roster"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// image returns the image that a component ran, "" if the saved node did not have it.
func (s *savedCluster) image(ctx context.Context, component string) string {
	pod, err := staticpod.Read(ctx, s.node, config.ManifestsDir, component)
	if err != nil {
		return ""
	}
	return staticpod.Main(pod).Image
}

// etcdTag returns the version of the etcd that ran, "" if the datastore was another.
func (s *savedCluster) etcdTag(ctx context.Context) string {
	image := s.image(ctx, roster.Etcd)
	if tag := roster.Tag(image); image == "" || release.Etcd(tag).Minor() != "" {
		return tag
	}
	return s.content.EtcdVersion // the image has only a digest, or a name
}

// keepImages lets the components run their saved images, and has preflight pull no others. The
// patches for that stay out of the journal, where they would hold back every upgrade.
func (s *savedCluster) keepImages(ctx context.Context, tasks *bootstrap.Initial, recorded map[string]string) error {
	files := map[string][]byte{}
	for name, content := range recorded {
		files[name] = []byte(content)
	}
	for _, name := range staticpods.Components() {
		if image := s.image(ctx, name); image != "" {
			const setImage = `{"spec":{"containers":[{"name":%q,"image":%q}]}}`
			files["~saved/"+name+".json"] = fmt.Appendf(nil, setImage, name, image)
		}
	}
	set, err := patch.Parse(files)
	if err != nil {
		return err
	}
	tasks.Member.Patches, tasks.ControlPlane.Patches = set, set
	pods, _, err := controlplane.Pods(ctx, &tasks.ControlPlane)
	tasks.Preflight.Images = nil
	if tasks.Member.Cluster.Datastore == nil {
		tasks.Preflight.Images = []string{cmp.Or(s.image(ctx, roster.Etcd), tasks.Member.Cluster.EtcdImage())}
	}
	for _, pod := range pods {
		tasks.Preflight.Images = append(tasks.Preflight.Images, staticpod.Main(pod).Image)
	}
	return err
}
