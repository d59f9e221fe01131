package member

import (
	"context"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/templates/staticpod"
)

// pod returns the member's pod with the defaults of the cluster's version.
func (t *Task) pod(in etcd.Initial) staticpod.Pod {
	return t.podWith(in, release.Nearest(t.Cluster.Version).Traits, t.Cluster.EtcdTag())
}

// podAsFound is pod with the defaults of the kubeadm that wrote the manifest, as long as etcd's
// version stays. That can be any kubeadm, because an upgrade may leave etcd alone.
func (t *Task) podAsFound(ctx context.Context, in etcd.Initial) staticpod.Pod {
	tag := t.Cluster.EtcdTag()
	live, err := staticpod.Read(ctx, t.Files, t.Dir, Name)
	if err != nil || roster.Tag(staticpod.Main(live).Image) != tag {
		return t.pod(in) // OnDisk reports a manifest that cannot be read
	}
	// kubeadm before v1.34 gave the flags of 3.5 to every etcd.
	const old = "experimental-watch-progress-notify-interval"
	_, written := staticpod.Flag(live, old)
	if _, given := staticpod.Extra(t.Cluster.Etcd.Local.ExtraArgs, old); written && !given && release.Etcd(tag).HasExperimentalFlags() {
		tag = release.Oldest().Etcd
	}
	traits := release.Nearest(t.Cluster.Version).Traits
	return t.podWith(in, traits.Follow(staticpod.TraitsOf(live), release.EtcdHealthProbes|release.NumberedProbePorts), tag)
}
