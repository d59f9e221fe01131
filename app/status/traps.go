package status

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/internal/registries"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/publish"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/extension"
	"github.com/hactl/hactl/phases/shared/kubeletconf"
	"github.com/hactl/hactl/phases/shared/membership"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/report"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// addTraps adds what does no harm on this control plane today, but will at its next change.
func addTraps(ctx context.Context, files host.Files, s *health.Status) {
	var fault *phases.Fault
	if errors.As(nodefiles.CheckManifests(ctx, files, staticpods.Components()...), &fault) {
		s.Healthy, s.Findings = false, append(s.Findings, finding(fault))
	}
	if err := kubeletconf.Read(ctx, files).Unreadable; err != nil && !errors.Is(err, fs.ErrPermission) {
		s.Healthy, s.Findings = false, append(s.Findings, finding(phases.CodeFailed.Fault(
			"the kubelet's configuration cannot be read", err, "correct it before the kubelet restarts")))
	}
	pod, err := staticpod.Read(ctx, files, config.ManifestsDir, membership.PodName)
	if err != nil {
		return
	}
	used := membership.PodFlags(pod)("data-dir")
	named, _ := staticpod.Flag(pod, "data-dir")
	for _, dir := range []string{named, config.DefaultEtcdDir} {
		info, _ := files.Stat(ctx, dir)
		if used != "" && path.Clean(dir) != used && !info.Link && nodefiles.Any(ctx, files, nodefiles.WAL(dir)) {
			s.Advice = append(s.Advice, "etcd uses "+used+", and "+dir+" holds etcd data, too. "+
				"Check which one etcd.local.dataDir names before kubeadm upgrades this node.")
			return
		}
	}
}

// deadWebhooks returns findings, because a status need not look for damage.
func deadWebhooks(ctx context.Context, api kube.API) (list []phases.Finding) {
	for _, d := range extension.DeadWebhooks(ctx, api) {
		list = append(list, health.Finding(d, ""))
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
			What:  "ConfigMap kube-system/" + rollout.KubeletConfigMap + " is missing",
			Thing: "ConfigMap kube-system/" + rollout.KubeletConfigMap,
		}.With(
			nodeinfo.Here.Run("write it again", "hactl init phase upload-config kubelet --config FILE")))
	}
	return list
}

// removedProxy returns advice if kube-proxy was removed in a way that kubeadm does not notice.
func removedProxy(ctx context.Context, api kube.API) []string {
	name := inSystem(addons.KubeProxy)
	if !apierrors.IsNotFound(api.Get(ctx, &appsv1.DaemonSet{ObjectMeta: name})) || api.Get(ctx, &corev1.ConfigMap{ObjectMeta: name}) != nil {
		return nil
	}
	return []string{"kube-proxy has a ConfigMap but no DaemonSet. An upgrade with kubeadm would install it again."}
}

func inSystem(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name}
}

// addManualChanges adds advice about what hactl diff shows.
func addManualChanges(ctx context.Context, a *app.App, in Input, s *health.Status) {
	r, err := upgrade.Diff(ctx, a, upgrade.DiffInput{Kubeconfig: in.Kubeconfig}, func(string) {}, func(phases.Event) {})
	if err != nil {
		s.Incomplete = s.Incomplete || ctx.Err() != nil
		s.Advise(nodeinfo.Here.Run("manual changes were not checked. To see them", "hactl diff"))
		return
	}
	var names []string
	for _, it := range r.Differences {
		names = append(names, it.Name)
	}
	if len(names) > 0 {
		s.Advise(nodeinfo.Here.Run("these differ from the cluster's configuration: "+report.Names(names, report.Most)+". To see how", "hactl diff"))
	}
}

func finding(err error) phases.Finding {
	x := app.Explain(err)
	// Scripts read the cause from What.
	return phases.Finding{What: strings.TrimSuffix(x.What+": "+phases.Foreign(x.Why), ": "), Fix: x.Fix, Actions: x.Actions}
}

// ignoredRegistries returns advice if containerd does not use hactl's settings. hactl cluster asks each host itself.
func ignoredRegistries(ctx context.Context, m *app.Machine, in Input) []string {
	if !in.Diagnose || in.OnlyObjects {
		return nil
	}
	if why := registries.Ignored(ctx, m.Host, m.Programs); why != "" {
		return []string{why}
	}
	return nil
}
