package recovery

import (
	"context"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/templates"
)

// proxyServer matches the server in kube-proxy's kubeconfig.
var proxyServer = regexp.MustCompile(`(server: *["']?https://)[^\s"']+`)

// ProxyPhase points kube-proxy to Endpoint, and changes nothing else of the addons.
func ProxyPhase() phases.Phase[SavedNode] {
	return phases.Phase[SavedNode]{
		Name: "kube-proxy", Title: "give kube-proxy the new endpoint", Writes: []string{"ConfigMap kube-system/kube-proxy"},
		Apply: func(ctx context.Context, t *SavedNode) error {
			const key = "kubeconfig.conf"
			api := kube.Patient(t.API, t.Limit)
			cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "kube-proxy"}}
			if err := api.Get(ctx, cm); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
			if cm.Data[key] == "" {
				return nil
			}
			generated := templates.Signed(cm)
			cm.Data[key] = proxyServer.ReplaceAllString(cm.Data[key], "${1}"+t.Endpoint.String())
			if generated {
				templates.Sign(cm)
			}
			if err := api.Update(ctx, cm); err != nil {
				return err
			}
			return t.restartProxy(ctx, api)
		},
	}
}

// restartProxy deletes this node's pod, which may have started with the old endpoint.
func (t *SavedNode) restartProxy(ctx context.Context, api kube.API) error {
	pods := &corev1.PodList{}
	if err := api.List(ctx, pods, metav1.NamespaceSystem, "k8s-app=kube-proxy"); err != nil {
		return err
	}
	for _, pod := range pods.Items {
		if pod.Spec.NodeName == t.Name {
			if err := api.Delete(ctx, &pod); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
		}
	}
	return nil
}
