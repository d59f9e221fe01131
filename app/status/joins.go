package status

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/identity"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/publish"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/extension"
)

// joinProblems returns findings if kubelets cannot get their certificates.
func (x *session) joinProblems(ctx context.Context, api kube.API) []phases.Finding {
	if c, _ := app.HardenedCluster(ctx, api); c != nil {
		return append(identity.Unattended(ctx, api, x.m.Now()), identity.WaitingKubelets(ctx, api, c, x.m.Now())...)
	}
	if strict, err := app.StrictIdentity(ctx, api); err != nil || !strict {
		return nil
	}
	return identity.Unattended(ctx, api, x.m.Now())
}

// deadWebhooks returns findings, because a status need not look for damage.
func deadWebhooks(ctx context.Context, api kube.API) (list []phases.Finding) {
	for _, d := range extension.DeadWebhooks(ctx, api) {
		f := health.Finding(d, "")
		f.Code = phases.WebhookDown
		list = append(list, f)
	}
	return list
}

// brokenConfig returns a finding for each unusable ConfigMap that joins and upgrades need.
func brokenConfig(ctx context.Context, api kube.API) (list []phases.Finding) {
	var fault *phases.Fault
	if _, err := publish.FetchCluster(ctx, api); errors.As(err, &fault) {
		f := finding(fault)
		f.Thing = "ConfigMap kube-system/kubeadm-config"
		list = append(list, f)
	}
	if apierrors.IsNotFound(api.Get(ctx, &corev1.ConfigMap{ObjectMeta: inSystem(rollout.KubeletConfigMap)})) {
		list = append(list, phases.Finding{
			Code:  phases.ConfigUnusable,
			What:  "ConfigMap kube-system/" + rollout.KubeletConfigMap + " is missing",
			Thing: "ConfigMap kube-system/" + rollout.KubeletConfigMap,
		}.With(
			nodeinfo.Here.Run("write it again", "hactl init phase upload-config kubelet --config FILE")))
	}
	return list
}
