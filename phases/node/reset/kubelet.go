package reset

import (
	"context"
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
)

// What a kubelet creates in its root and certificate directories (kubernetes v1.37,
// pkg/kubelet/kubelet_getters.go and pkg/kubelet/certificate).
var (
	kubeletState = regexp.MustCompile(`^(pods|pods-api|plugins|plugins_registry|pod-resources|device-plugins|checkpoints|` +
		`image_manager|(cpu|memory|dra|pod_status)_manager_state|(allocated|actuated)_pods_state)$`)
	kubeletCerts = regexp.MustCompile(`^kubelet(\.crt|\.key|-(client|server)-.*\.pem)$`)
)

// findLateFiles lists the kubelet's files again once it has stopped. Until then it may add some,
// such as its checkpoints or, after a join, its kubeconfig.
func (t *Task) findLateFiles(ctx context.Context, f *found) error {
	now := &found{says: f.says}
	err := errors.Join(t.findConfs(ctx, now), t.findMovedKubelet(ctx, now), t.findKubelet(ctx, now))
	f.confs, f.kubelet = now.confs, now.kubelet
	return err
}

// findMovedKubelet finds the kubelet's files outside its usual directory. Such a directory may
// be shared with other programs, so only what a kubelet creates is removed there.
func (t *Task) findMovedKubelet(ctx context.Context, f *found) error {
	for _, dir := range slices.Compact([]string{t.KubeletRoot, t.KubeletCertDir}) {
		if dir == "" || strings.HasPrefix(dir+"/", t.KubeletDir+"/") {
			continue
		}
		list, err := t.names(ctx, dir)
		if err != nil {
			return err
		}
		for _, name := range list {
			if dir == t.KubeletRoot && kubeletState.MatchString(name) || dir == t.KubeletCertDir && kubeletCerts.MatchString(name) {
				f.kubelet = append(f.kubelet, path.Join(dir, name))
			}
		}
	}
	f.left = slices.DeleteFunc(f.left, func(l Left) bool { return slices.Contains(f.kubelet, l.What) })
	return nil
}
