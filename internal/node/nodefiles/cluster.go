package nodefiles

import (
	corev1 "k8s.io/api/core/v1"

	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/staticpod"
)

// ComponentsDir returns the directory with the manifest of this node's API server. That is not the kubelet's
// while a join waits for the vote of its etcd member.
func ComponentsDir(ctx context.Context, files host.Files) string {
	has := func(dir string) bool { return Any(ctx, files, staticpod.Path(dir, "kube-apiserver")) }
	if !has(config.ManifestsDir) && has(state.WaitingDir) {
		return state.WaitingDir
	}
	return config.ManifestsDir
}

// Cluster is what the static pods of this node say about its cluster; nil if it
// runs no API server. CertDir, if it is not empty, takes the place of
// the directory that the API server uses. It needs no API server that
// answers.
func Cluster(ctx context.Context, files host.Files, certDir string) (*config.Cluster, error) {
	dir := ComponentsDir(ctx, files)
	api, err := staticpod.Read(ctx, files, dir, "kube-apiserver")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	flag := func(name string) string {
		value, _ := staticpod.Flag(api, name)
		return value
	}
	c := &config.Cluster{CertificatesDir: certDir, APIServer: componentOf(api)}
	if ca := flag("client-ca-file"); certDir == "" && ca != "" {
		c.CertificatesDir = path.Dir(ca)
	}
	c.CertificatesDir = cmp.Or(c.CertificatesDir, config.DefaultCertsDir)
	if _, err := files.Stat(ctx, staticpod.Path(config.ManifestsDir, "etcd")); errors.Is(err, fs.ErrNotExist) && flag("etcd-servers") != "" {
		c.Etcd.External = &config.ExternalEtcd{CAFile: flag("etcd-cafile"), CertFile: flag("etcd-certfile"), KeyFile: flag("etcd-keyfile")}
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if c.Etcd.External != nil {
		kind, err := Datastore(ctx, files)
		if err != nil && !errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		if kind != "" {
			c.Datastore = &config.Datastore{Type: kind}
		}
	}
	for name, to := range map[string]*config.Component{"kube-controller-manager": &c.ControllerManager, "kube-scheduler": &c.Scheduler} {
		pod, err := staticpod.Read(ctx, files, dir, name)
		if err == nil {
			*to = componentOf(pod)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return c, nil
}

// componentOf reads a static pod as the settings that would make it.
func componentOf(pod *corev1.Pod) config.Component {
	var c config.Component
	paths := map[string]string{} // of the node, by volume
	for _, v := range pod.Spec.Volumes {
		if v.HostPath != nil {
			paths[v.Name] = v.HostPath.Path
		}
	}
	for _, container := range pod.Spec.Containers {
		for _, arg := range container.Command {
			if name, value, ok := strings.Cut(strings.TrimPrefix(arg, "--"), "="); ok {
				c.ExtraArgs = append(c.ExtraArgs, config.Arg{Name: name, Value: value})
			}
		}
		for _, v := range container.VolumeMounts {
			if p := paths[v.Name]; p != "" {
				c.ExtraVolumes = append(c.ExtraVolumes, config.HostPathMount{Name: v.Name, HostPath: p, MountPath: v.MountPath, ReadOnly: v.ReadOnly})
			}
		}
	}
	return c
}
