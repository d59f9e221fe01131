package restart

import (
	"context"
	"errors"
	"io/fs"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/templates/staticpod"
)

// readOnce are the flags that name files which a component reads only when it
// starts (kubernetes and etcd v3.7; certificates, keys and other CAs are reloaded).
var readOnce = map[string][]string{
	etcdPod:    {"trusted-ca-file", "peer-trusted-ca-file"},
	apiServer:  {"etcd-cafile", "service-account-key-file", "service-account-signing-key-file"},
	controller: {"kubeconfig", "root-ca-file", "service-account-private-key-file"},
	scheduler:  {"kubeconfig"},
}

// Outdated returns the components of this node that started before a file changed
// which they read only when they start. With exited, it also returns those that have
// exited: the kubelet may wait minutes before it starts them again.
func (r *Restarter) Outdated(ctx context.Context, exited bool) ([]string, error) {
	var list []string
	for _, component := range staticpods.Components() {
		running, err := r.containers(ctx, component)
		if err != nil {
			return nil, err
		}
		if len(running) == 0 {
			continue // it reads the files when it starts
		}
		if exited && running[0].State == cri.Exited {
			list = append(list, component)
			continue
		}
		pod, err := staticpod.Read(ctx, r.Host, config.ManifestsDir, component)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, flag := range readOnce[component] {
			file, _ := staticpod.Flag(pod, flag)
			info, err := r.Host.Stat(ctx, file)
			if err == nil && info.Changed.After(running[0].CreatedAt) {
				list = append(list, component)
				break
			}
		}
	}
	return list, nil
}
