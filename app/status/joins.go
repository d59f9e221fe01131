package status

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/addons/webhooks"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// joinProblems returns findings if kubelets cannot get their certificates.
func (x *session) joinProblems(ctx context.Context, api kube.API) []faults.Finding {
	if c, _ := app.HardenedCluster(ctx, api); c != nil {
		return append(identity.Unattended(ctx, api, x.m.Now()), identity.WaitingKubelets(ctx, api, c, x.m.Now())...)
	}
	if strict, err := app.StrictIdentity(ctx, api); err != nil || !strict {
		return nil
	}
	return identity.Unattended(ctx, api, x.m.Now())
}

// deadWebhooks returns findings, because a status need not look for damage.
func deadWebhooks(ctx context.Context, api kube.API) (list []faults.Finding) {
	for _, d := range webhooks.DeadWebhooks(ctx, api) {
		f := health.Finding(d, "")
		f.Code = faults.WebhookDown
		list = append(list, f)
	}
	return list
}

// brokenConfig returns a finding for each unusable ConfigMap that joins and upgrades need.
func brokenConfig(ctx context.Context, api kube.API) (list []faults.Finding) {
	var fault *faults.Fault
	if _, err := publish.FetchCluster(ctx, api); errors.As(err, &fault) {
		f := finding(fault)
		f.Thing = "ConfigMap kube-system/kubeadm-config"
		list = append(list, f)
	}
	if apierrors.IsNotFound(api.Get(ctx, &corev1.ConfigMap{ObjectMeta: inSystem(rollout.KubeletConfigMap)})) {
		list = append(list, faults.Finding{
			Code:  faults.ConfigUnusable,
			What:  "ConfigMap kube-system/" + rollout.KubeletConfigMap + " is missing",
			Thing: "ConfigMap kube-system/" + rollout.KubeletConfigMap,
		}.With(
			faults.Here.Run("write it again", "hactl init phase upload-config kubelet --config FILE")))
	}
	return list
}
