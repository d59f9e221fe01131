package snapshot

import (
	"context"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// maxMounted is the size up to which a file that a static pod mounts is saved.
const maxMounted = 1 << 20

// StaticPods returns the pods that a kubelet would read, with their files.
func StaticPods(ctx context.Context, files host.Files) iter.Seq2[string, *corev1.Pod] {
	return func(yield func(string, *corev1.Pod) bool) {
		info, _ := files.Stat(ctx, config.ManifestsDir) // an etcd host may have none
		for _, name := range info.Names {
			file, pod := path.Join(config.ManifestsDir, name), &corev1.Pod{}
			data, err := files.ReadHead(ctx, file, maxMounted)
			if err != nil || strings.HasPrefix(name, ".") || yaml.Unmarshal(data, pod) != nil || len(pod.Spec.Containers) == 0 {
				continue
			}
			if !yield(file, pod) {
				return
			}
		}
	}
}

// Mounted lists the small files that static pods mount singly, such as the configuration of a
// load balancer. It leaves out the node's kubeconfigs, logs and the kernel's files.
func Mounted(ctx context.Context, files host.Files) (list []string) {
	for _, pod := range StaticPods(ctx, files) {
		for _, v := range pod.Spec.Volumes {
			if v.HostPath == nil {
				continue
			}
			file := path.Clean(v.HostPath.Path)
			below := func(dir string) bool { return strings.HasPrefix(file, dir) }
			if slices.ContainsFunc([]string{"/proc/", "/sys/", "/dev/", "/run/", "/var/run/", "/var/log/"}, below) ||
				path.Dir(file) == config.KubernetesDir && slices.Contains(nodefiles.KubeconfigNames(), path.Base(file)) {
				continue
			}
			if info, err := files.Stat(ctx, file); err == nil && info.Mode.IsRegular() && info.Size <= maxMounted {
				list = append(list, file)
			}
		}
	}
	return list
}

// Paths returns the sorted paths of the saved node's files.
func (c *Content) Paths() (list []string) {
	for _, name := range slices.Sorted(maps.Keys(c.files)) {
		if file, ok := strings.CutPrefix(name, "node/"); ok {
			list = append(list, "/"+file)
		}
	}
	return list
}
