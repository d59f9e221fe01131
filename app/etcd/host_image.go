package etcd

import (
	"cmp"
	"context"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/templates/staticpod"
)

// runningImage returns the task's image, unless this host or the cluster that it joins runs another
// minor version of etcd, as one that was restored from an older snapshot does, or has been upgraded.
func runningImage(ctx context.Context, t *etcdhost.Task) string {
	usual := roster.Tag(t.Image)
	differs := func(tag string) bool { return release.Etcd(tag).Minor() != release.Etcd(usual).Minor() }
	if pod, err := staticpod.Read(ctx, t.Host, t.Manifests, roster.Etcd); err == nil {
		if image := staticpod.Main(pod).Image; differs(roster.Tag(image)) || release.Older(usual, roster.Tag(image)) {
			return image
		}
		return t.Image
	}
	if oldest := oldestMember(ctx, t); oldest != "" && differs(oldest) {
		return strings.TrimSuffix(t.Image, usual) + oldest + "-0"
	}
	return t.Image
}

// preferNewImage gives a host that has no static pod yet the newest patch release, if it can get that.
func (h *Hoster) preferNewImage(ctx context.Context, s *HostTasks) {
	t := &s.Member
	if _, err := staticpod.Read(ctx, t.Host, t.Manifests, roster.Etcd); t.Runtime != etcdhost.StaticPod || err == nil {
		return
	}
	c := config.Cluster{ImageRepository: cmp.Or(h.In.ImageRepository, config.DefaultImageRepository)}
	c.Etcd.Local = &config.LocalEtcd{}
	back, isNewer := h.PreferNewEtcd(&c)
	if !isNewer || t.Image != back.Image {
		return
	}
	runsPreflight := len(h.In.Only)+len(h.In.Skip) == 0
	if !runsPreflight && !h.HasImage(ctx, c.EtcdImage()) && h.HasImage(ctx, back.Image) {
		return
	}
	back.Take = func() { t.Image = back.Image }
	t.Image, s.Preflight.Images = c.EtcdImage(), []string{c.EtcdImage()}
	s.Preflight.AllowFallback(t.Image, back)
}

// oldestMember returns the lowest version of the members, "" if none answers: the join then says why.
func oldestMember(ctx context.Context, t *etcdhost.Task) (oldest string) {
	if len(t.Endpoints) == 0 {
		return ""
	}
	cluster, hangUp, err := t.Etcd(ctx, t.Endpoints)
	if err != nil {
		return ""
	}
	defer hangUp()
	r, _ := etcd.AwaitHealth(ctx, cluster)
	for _, m := range r.Members {
		if v, err := version.ParseGeneric(m.Version); err == nil && (oldest == "" || release.Older(m.Version, oldest)) {
			oldest = v.String()
		}
	}
	return oldest
}
