package recover

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/machine/preflight"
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
func (s *savedCluster) keepImages(ctx context.Context, m *app.Machine, tasks *bootstrap.Initial) error {
	images := map[string]string{}
	for _, name := range staticpods.Components() {
		images[name] = s.image(ctx, name)
	}
	set, err := imagePatches(m.PatchFiles, images)
	if err != nil {
		return err
	}
	tasks.Member.Patches, tasks.ControlPlane.Patches = set, set
	pods, _, err := controlplane.Pods(ctx, &tasks.ControlPlane)
	if err != nil {
		return err
	}
	tasks.Preflight.Images = nil
	for _, pod := range pods {
		tasks.Preflight.Images = append(tasks.Preflight.Images, staticpod.Main(pod).Image)
	}
	if tasks.Member.Cluster.Datastore != nil {
		return nil
	}
	return chooseEtcd(ctx, m, tasks, cmp.Or(images[roster.Etcd], tasks.Member.Cluster.EtcdImage()))
}

// chooseEtcd has preflight pull the saved image of etcd. If hactl has chosen that, a machine that cannot get it takes
// another patch release that it has.
func chooseEtcd(ctx context.Context, m *app.Machine, tasks *bootstrap.Initial, saved string) error {
	c := tasks.Member.Cluster
	tasks.Preflight.Images = slices.Insert(tasks.Preflight.Images, 0, saved)
	if saved != c.EtcdImage() {
		return nil
	}
	other, exists := m.PresentEtcdInstead(ctx, c)
	own := tasks.Member.OwnTag(ctx)
	hasTaken := own != c.EtcdTag() && slices.Contains(release.Etcd(c.EtcdTag()).PatchTags(), own) // in an interrupted run
	if hasTaken {
		c.Running.Etcd = own
		other.Image = c.EtcdImage()
	} else if !exists {
		return nil
	}
	set, err := imagePatches(m.PatchFiles, map[string]string{roster.Etcd: other.Image})
	if hasTaken {
		tasks.Preflight.Images[0], tasks.Member.Patches = other.Image, set
		return err
	}
	tasks.Preflight.AllowFallback(saved, preflight.Fallback{Image: other.Image, Take: func() {
		other.Take()
		tasks.Member.Patches = set
	}})
	return err
}

// imagePatches returns the recorded patches, and after them those that give components their images.
func imagePatches(recorded, images map[string]string) (*patch.Set, error) {
	files := map[string][]byte{}
	for name, content := range recorded {
		files[name] = []byte(content)
	}
	for name, image := range images {
		if image != "" {
			const setImage = `{"spec":{"containers":[{"name":%q,"image":%q}]}}`
			files["~saved/"+name+".json"] = fmt.Appendf(nil, setImage, name, image)
		}
	}
	return patch.Parse(files)
}
