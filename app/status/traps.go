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
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/usercopy"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/registries"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/templates/staticpod"
)

// reportTraps adds what does no harm on this control plane today, but will at its next change.
func (x *session) reportTraps(ctx context.Context, s *health.Status) {
	files := x.m.Host
	var fault *faults.Fault
	if errors.As(nodefiles.CheckManifests(ctx, files, staticpods.Components()...), &fault) {
		s.Findings = append(s.Findings, finding(fault))
	}
	if err := kubeletconf.Read(ctx, files).Unreadable; err != nil && !errors.Is(err, fs.ErrPermission) {
		s.Findings = append(s.Findings, finding(faults.CodeFailed.Fault(
			"the kubelet's configuration cannot be read", err, "correct it before the kubelet restarts")))
	}
	pod, err := staticpod.Read(ctx, files, config.ManifestsDir, etcdmember.PodName)
	if err != nil {
		return
	}
	used := membership.PodFlags(pod)("data-dir")
	named, _ := staticpod.Flag(pod, "data-dir")
	for _, dir := range []string{named, config.DefaultEtcdDir} {
		info, _ := files.Stat(ctx, dir)
		if used != "" && path.Clean(dir) != used && !info.Link && nodefiles.Any(ctx, files, nodefiles.WAL(dir)) {
			s.Advice = s.Advice.And("etcd uses " + used + ", and " + dir + " holds etcd data, too. " +
				"Check which one etcd.local.dataDir names before kubeadm upgrades this node.")
			return
		}
	}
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

func finding(err error) faults.Finding {
	x := app.Explain(err)
	what := strings.TrimSuffix(x.What+": "+textfile.Foreign(x.Why), ": ") // scripts read the cause from it
	return faults.Finding{Code: faults.ConfigUnusable, What: what, Fix: x.Fix}
}

// reportRegistries advises if containerd does not use hactl's settings. hactl cluster asks each host itself.
func (x *session) reportRegistries(ctx context.Context, s *health.Status) {
	if why := registries.Ignored(ctx, x.m.Host, x.m.Programs); why != "" {
		s.Advice = s.Advice.And(why)
	}
}

// reportStaleCopies names the copies of admin.conf that no longer work.
func (x *session) reportStaleCopies(ctx context.Context, s *health.Status) {
	s.Advise(usercopy.Stale(ctx, x.m.Host, x.m.Now())...)
}
