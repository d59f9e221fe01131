package certs

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/renewal"
	"github.com/hactl/hactl/phases/shared/staticpods"
)

// staleReaders returns a warning for each program that still uses an old certificate after
// a renewal. Files are replaced by renaming, which a mount of a single file does not follow.
func staleReaders(ctx context.Context, files host.Files, t *renewal.Task, items []renewal.Result) (warnings []string) {
	if t.Running.NoRuntime {
		return []string{"the container runtime does not answer, so nothing was restarted: " +
			"if the control plane is running, restart its pods"}
	}
	for _, pod := range otherStaticPods(ctx, files) {
		for _, it := range items {
			mounts := func(v corev1.Volume) bool { return v.HostPath != nil && path.Clean(v.HostPath.Path) == it.File }
			if it.State == renewal.Renewed && slices.ContainsFunc(pod.Spec.Volumes, mounts) {
				warnings = append(warnings, fmt.Sprintf("static pod %q mounts %s as a single file and keeps the old one "+
					"until it restarts: crictl stopp $(crictl pods -q --state ready --name %q)", pod.Name, it.File, "^"+pod.Name+"-"))
			}
		}
	}
	return warnings
}

// otherStaticPods returns the readable static pods that are not part of the control plane.
func otherStaticPods(ctx context.Context, files host.Files) (pods []corev1.Pod) {
	dir, _ := files.Stat(ctx, config.ManifestsDir)
	for _, name := range dir.Names {
		if strings.HasPrefix(name, ".") { // the kubelet ignores it
			continue
		}
		var pod corev1.Pod
		data, err := files.ReadFile(ctx, path.Join(config.ManifestsDir, name))
		if err == nil && yaml.Unmarshal(data, &pod) == nil && !slices.Contains(staticpods.Components(), pod.Name) {
			pods = append(pods, pod)
		}
	}
	return pods
}
