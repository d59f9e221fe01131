package recovery

import (
	"context"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
)

// proxyServer matches the server in kube-proxy's kubeconfig.
var proxyServer = regexp.MustCompile(`(server: *["']?https://)[^\s"']+`)

// ProxyPhase points kube-proxy to Endpoint, and changes nothing else of the addons.
func ProxyPhase() workflow.Phase[SavedNode] {
	return workflow.Phase[SavedNode]{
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
			return t.restartPods(ctx, "kube-proxy", "") // any of them may have started with the old endpoint
		},
	}
}

// PodNetworkPhase restarts hactl's pod network on the other nodes. Its parts write and read the addresses of their Node
// only when they start, and the snapshot may have brought back earlier ones.
func PodNetworkPhase() workflow.Phase[SavedNode] {
	return workflow.Phase[SavedNode]{
		Name: "flannel", Title: "let flannel announce each node again", Hidden: true,
		Apply: func(ctx context.Context, t *SavedNode) error {
			for _, name := range podparts.Objects() {
				if err := t.restartPods(ctx, name, t.Name); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// restartPods deletes the pods of an addon, except on one node.
func (t *SavedNode) restartPods(ctx context.Context, addon, except string) error {
	api, pods := kube.Patient(t.API, t.Limit), &corev1.PodList{}
	if err := api.List(ctx, pods, metav1.NamespaceSystem, "k8s-app="+addon); err != nil {
		return err
	}
	for _, pod := range pods.Items {
		if pod.Spec.NodeName != except {
			if err := api.Delete(ctx, &pod); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
		}
	}
	return nil
}
