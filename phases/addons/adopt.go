package addons

import (
	"context"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates"
)

// Adopt reads into cluster what a running cluster has: the configuration that users gave
// kube-proxy, and which addons there are. One that is missing counts as disabled, because
// another program may do its work.
func Adopt(ctx context.Context, api kube.API, limit time.Duration, cluster *config.Cluster) error {
	proxy := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: KubeProxy}}
	dns := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: templates.CoreDNSName}}
	has := func(ctx context.Context, obj kube.Object) (bool, error) {
		err := api.Get(ctx, obj)
		if apierrors.IsNotFound(err) {
			return false, nil
		}
		return true, err
	}
	var hasProxy, hasDNS bool
	err := kube.Retry(ctx, api, limit, "the addons", func(ctx context.Context) (err error) {
		if hasProxy, err = has(ctx, proxy); err == nil {
			hasDNS, err = has(ctx, dns)
		}
		return err
	})
	if err != nil {
		return err
	}
	cluster.ProxyDisabled, cluster.DNS.Disabled = cluster.ProxyDisabled || !hasProxy, cluster.DNS.Disabled || !hasDNS
	if !hasProxy || templates.Signed(proxy) {
		return nil // a generated configuration gets the new defaults
	}
	docs, err := kubeadm.DecodeComponent(KubeProxy, []byte(proxy.Data["config.conf"]))
	if err != nil {
		return fmt.Errorf("read ConfigMap kube-system/%s: %w", KubeProxy, err)
	}
	cluster.KubeProxy, cluster.KubeProxyGiven = docs.Init.Cluster.KubeProxy, true
	return nil
}

// AdoptVersion keeps the version of CoreDNS that a running cluster has if it is an earlier one than
// the default and the configuration names none: only an upgrade replaces it.
func AdoptVersion(ctx context.Context, api kube.API, limit time.Duration, cluster *config.Cluster) error {
	dns := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: templates.CoreDNSName}}
	err := kube.Patient(api, limit).Get(ctx, dns)
	switch {
	case apierrors.IsNotFound(err), err == nil && (cluster.DNS.ImageTag != "" || len(dns.Spec.Template.Spec.Containers) == 0):
		return nil
	case err != nil:
		return err
	}
	tag := roster.Tag(dns.Spec.Template.Spec.Containers[0].Image)
	if release.Older(tag, cluster.DNSTag()) {
		cluster.DNS.ImageTag = tag
	}
	return nil
}
