package upgrade

import (
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/templates/staticpod"
)

// proxies returns the proxy settings that the API server has, as environment variables:
// those of the user who upgrades the node may be others. Its own ones are for it alone.
func proxies(ctx context.Context, m *app.Machine, own []corev1.EnvVar) []string {
	pod, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, controlplane.APIServer)
	if err != nil {
		return nil // a worker; a control plane's error is found later
	}
	var list []string
	for _, e := range staticpod.Main(pod).Env {
		if !slices.ContainsFunc(own, func(o corev1.EnvVar) bool { return o.Name == e.Name }) {
			list = append(list, e.Name+"="+e.Value) // staticpod.Env chooses the proxies
		}
	}
	return list
}

// planeProxies returns the API server's proxies that are for all of the control plane. One with a login counts only if
// all components have it, as after kubeadm or an earlier release: no pod may gain the login, and none lose its proxy.
func planeProxies(ctx context.Context, m *app.Machine, environ []string) []string {
	for _, component := range staticpods.Components()[1:] {
		if pod, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, component); err == nil {
			environ = withLoginsOf(m, environ, pod.Spec.Containers)
		}
	}
	return environ
}

// addonProxies is planeProxies for kube-proxy.
func addonProxies(ctx context.Context, m *app.Machine, environ []string, limit time.Duration) ([]string, error) {
	if len(m.PodEnviron(environ)) == len(environ) {
		return environ, nil
	}
	set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: addons.KubeProxy}}
	if err := kube.Patient(m.API, limit).Get(ctx, set); err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("read the proxy settings of kube-proxy: %w", err)
	}
	return withLoginsOf(m, environ, set.Spec.Template.Spec.Containers), nil
}

// withLoginsOf leaves out the proxies with a login that none of the containers has.
func withLoginsOf(m *app.Machine, environ []string, containers []corev1.Container) []string {
	allowed := m.PodEnviron(environ)
	for _, c := range containers {
		for _, e := range c.Env {
			allowed = append(allowed, e.Name+"="+e.Value)
		}
	}
	return slices.DeleteFunc(slices.Clone(environ), func(variable string) bool { return !slices.Contains(allowed, variable) })
}
