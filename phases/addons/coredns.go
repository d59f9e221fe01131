package addons

import (
	"cmp"
	"context"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/shared/roster"
	"github.com/hactl/hactl/templates"
)

// replicas is how many CoreDNS pods a new cluster gets (kubeadm v1.37,
// phases/addons/dns/dns.go).
const replicas = 2

// coreDNS returns the objects of CoreDNS that hactl answers for. Without an
// API they are those of a new cluster.
func (t *Task) coreDNS(ctx context.Context) ([]kube.Object, error) {
	live, corefile, err := t.liveCoreDNS(ctx)
	if err != nil {
		return nil, err
	}
	dns := t.coreDNSAfter(live)
	o, err := dns.Render()
	if err != nil {
		return nil, err
	}
	if o.Deployment, err = patched(ctx, t, TargetCoreDNS, o.Deployment); err != nil {
		return nil, err
	}
	objs := []kube.Object{o.ServiceAccount, o.ClusterRole, o.ClusterRoleBinding, o.Service, o.Deployment}
	if corefile == "" || corefile == o.ConfigMap.Data[templates.CorefileKey] {
		return append(objs, o.ConfigMap), nil
	}
	dns.Traits ^= release.CachedClusterDomain
	if other, err := dns.Render(); err != nil || corefile == other.ConfigMap.Data[templates.CorefileKey] {
		return objs, err // the default of another version of kubeadm
	}
	if !t.corefileTold {
		phases.Warn(ctx, "the Corefile in ConfigMap kube-system/coredns is not the one that hactl writes, and is kept; delete the ConfigMap and run the same command again to get hactl's")
		t.corefileTold = true
	}
	return objs, nil
}

// coreDNSAfter returns the CoreDNS that follows the live one. It keeps the replicas, a version that
// is later than the default and, while the version stays, the ports that another kubeadm wrote.
func (t *Task) coreDNSAfter(live *appsv1.Deployment) templates.CoreDNS {
	c := *t.Cluster
	traits := release.Nearest(c.Version).Traits
	for _, running := range live.Spec.Template.Spec.Containers {
		if running.Name != CoreDNS {
			continue
		}
		tag := roster.Tag(running.Image)
		if c.Running.CoreDNS == "" && release.Older(c.DNSTag(), tag) {
			c.Running.CoreDNS = tag
		}
		if t.asFound || tag == c.DNSTag() {
			named := slices.ContainsFunc(running.Ports, func(p corev1.ContainerPort) bool { return strings.HasSuffix(p.Name, "ness-probe") })
			traits = traits.With(release.NumberedProbePorts, !named)
		}
	}
	return templates.CoreDNS{
		Image: c.DNSImage(), Replicas: *cmp.Or(live.Spec.Replicas, new(int32(replicas))),
		DNSDomain: c.Networking.DNSDomain, Address: c.DNSAddress(), Traits: traits,
	}
}

// liveCoreDNS returns the Deployment and the Corefile that the cluster has. Both may be empty.
func (t *Task) liveCoreDNS(ctx context.Context) (*appsv1.Deployment, string, error) {
	if t.API == nil {
		return &appsv1.Deployment{}, "", nil
	}
	meta := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: templates.CoreDNSName}
	deployment, cm := &appsv1.Deployment{ObjectMeta: meta}, &corev1.ConfigMap{ObjectMeta: meta}
	err := kube.Retry(ctx, t.API, t.Limit, "CoreDNS", func(ctx context.Context) error {
		for _, obj := range []kube.Object{deployment, cm} {
			if err := t.API.Get(ctx, obj); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
		}
		return nil
	})
	return deployment, cm.Data[templates.CorefileKey], err
}
