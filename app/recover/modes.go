package recover

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/templates/staticpod"
)

// savedFiles makes the task that restores the kubelet's files, and modes and owners.
func (s *savedCluster) savedFiles(ctx context.Context, machine host.Host, c *config.Init) recovery.SavedFiles {
	t := recovery.SavedFiles{Host: machine, Kubelet: kubeletMove{s, machine, c}.files(ctx), Modes: map[string]host.Info{}}
	rootless, certDir := c.Cluster.FeatureGates[release.Rootless], c.Cluster.CertificatesDir
	for name, was := range s.modes {
		ofRoot := was.Owner == host.Owner{}
		switch {
		case slices.Contains(s.foreign, name), strings.Contains(name, "/lib/systemd"): // the machine's own
			continue
		case rootless && !ofRoot: // the IDs of the users differ
			continue
		case ofRoot && !was.Mode.IsDir() && strings.HasPrefix(name, certDir+"/") && path.Ext(name) == ".key":
			was.Mode &= keypair.WidestMode(name)
		}
		t.Modes[name] = was
	}
	pod, err := staticpod.Read(ctx, s.node, config.ManifestsDir, roster.Etcd)
	if err != nil || rootless {
		return t
	}
	outer := cmp.Or(pod.Spec.SecurityContext, &corev1.PodSecurityContext{})
	inner := cmp.Or(staticpod.Main(pod).SecurityContext, &corev1.SecurityContext{})
	if user := cmp.Or(inner.RunAsUser, outer.RunAsUser); user != nil {
		t.EtcdOwner = host.Owner{User: *user, Group: *cmp.Or(inner.RunAsGroup, outer.RunAsGroup, new(int64))}
		t.EtcdDirs = []string{c.Cluster.Etcd.Local.DataDir}
		if log, set := config.LastArg(c.Cluster.Etcd.Local.ExtraArgs, "wal-dir"); set {
			t.EtcdDirs = append(t.EtcdDirs, log.Value)
		}
	}
	return t
}
