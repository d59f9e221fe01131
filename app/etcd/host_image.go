package etcd

import (
	"context"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/phases/etcdhost"
	"github.com/hactl/hactl/phases/shared/roster"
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
