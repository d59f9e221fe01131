package kube

import (
	"context"
	"net/http"
	"net/url"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Admit asks the API server whether it would create the pod, admission webhooks included.
// Nothing is stored. An API without a server behind it admits every pod.
func Admit(ctx context.Context, api API, pod *corev1.Pod) error {
	switch a := api.(type) {
	case Except:
		return Admit(ctx, a.API, pod)
	case patient:
		return Admit(ctx, a.API, pod)
	case *Overlay:
		return Admit(ctx, a.base, pod)
	case admitter:
		return a.Admit(ctx, pod)
	}
	return nil
}

type admitter interface {
	Admit(context.Context, *corev1.Pod) error
}

// Admit creates the pod in a dry run of the server.
func (c *Client) Admit(ctx context.Context, pod *corev1.Pod) error {
	k, err := kindOfNamed(pod)
	if err != nil {
		return err
	}
	want, err := desired(k, pod)
	if err != nil {
		return err
	}
	_, err = c.do(ctx, call{
		method: http.MethodPost, path: k.path(pod.Namespace, ""),
		query: url.Values{"dryRun": {metav1.DryRunAll}}, contentType: runtime.ContentTypeJSON, body: want,
	})
	return err
}
