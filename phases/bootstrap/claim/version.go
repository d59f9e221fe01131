package claim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates/staticpod"
)

// MatchVersion compares the version in the cluster's configuration, which a joining control plane
// gets, with those of the other API servers. Another minor version is a fault, another patch
// release a warning.
func MatchVersion(ctx context.Context, api kube.API, node, version string) error {
	pods, err := roster.Pods(ctx, api, roster.APIServer)
	if err != nil {
		return fmt.Errorf("read the control planes' versions: %w", err)
	}
	var running []string
	for _, p := range pods {
		if p.Spec.NodeName == node || len(p.Spec.Containers) == 0 {
			continue
		}
		if tag := roster.Tag(staticpod.Main(&p).Image); config.Minor(tag) != "" {
			running = append(running, tag)
		}
	}
	if len(running) == 0 {
		return nil
	}
	oldest, newest := slices.MinFunc(running, release.Compare), slices.MaxFunc(running, release.Compare)
	differs := fmt.Sprintf("this control plane would run %s beside %s", version, newest)
	fix := "set kubernetesVersion to " + newest + " in ConfigMap kube-system/kubeadm-config"
	switch {
	case release.MinorsApart(oldest, newest) > 1:
		return faults.CodePreflight.Fault(fmt.Sprintf("the API servers run %s and %s", oldest, newest),
			errors.New("they may be at most one minor version apart")).With(
			faults.Here.Run("see which control plane is behind", "hactl status"),
			faults.RemoveLost("upgrade it, or remove it", "NAME"))
	case release.MinorsApart(version, oldest) > 0 && release.MinorsApart(version, newest) > 0:
		return faults.CodePreflight.Fault(differs, errors.New("the cluster's configuration names a minor version that no API server runs"), fix)
	case !slices.Contains(running, version):
		return faults.Warningf("%s; to avoid that, %s", differs, fix)
	}
	return nil
}
