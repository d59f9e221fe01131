package addons

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/templates"
	"github.com/hactl/hactl/templates/staticpod"
)

func (t *Task) kubeProxy(ctx context.Context) ([]kube.Object, error) {
	conf, err := kubeadm.EncodeKubeProxy(t.Cluster)
	if err != nil {
		return nil, fmt.Errorf("encode kube-proxy's configuration: %w", err)
	}
	if conf, err = t.proxyText(ctx, conf); err != nil {
		return nil, err
	}
	name := ""
	if t.Cluster.APIBalancer == config.LocalBalancer {
		name = config.ServerName
	}
	o, err := templates.KubeProxy{
		Image:     t.Cluster.Image(KubeProxy),
		Config:    string(conf),
		Generated: !t.Cluster.KubeProxyGiven,
		Server:    "https://" + t.Endpoint.String(), ServerName: name,
		Env: staticpod.Env(t.Environ, nil),
	}.Render()
	if err != nil {
		return nil, err
	}
	if o.DaemonSet, err = patched(ctx, t, TargetKubeProxy, o.DaemonSet); err != nil {
		return nil, err
	}
	return []kube.Object{o.ServiceAccount, o.ClusterRoleBinding, o.Role, o.RoleBinding, o.ConfigMap, o.DaemonSet}, nil
}

// proxyText returns the text that the cluster has if only its spelling differs from conf, as
// between versions of kubeadm, and kube-proxy keeps its version. Otherwise it returns conf.
func (t *Task) proxyText(ctx context.Context, conf []byte) ([]byte, error) {
	if t.API == nil {
		return conf, nil
	}
	api := kube.Patient(t.API, t.Limit)
	cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: KubeProxy}}
	if err := api.Get(ctx, cm); err != nil && !apierrors.IsNotFound(err) {
		return nil, err
	}
	live := []byte(cm.Data["config.conf"])
	if !kubeadm.SameKubeProxy(live, conf) {
		return conf, nil
	}
	w, err := readWorkload(ctx, api, KubeProxy)
	stays := func(c corev1.Container) bool { return c.Image == t.Cluster.Image(KubeProxy) }
	if w == nil || !slices.ContainsFunc(w.template.Spec.Containers, stays) {
		return conf, err
	}
	return live, err
}

// patched returns the object with the user's patches for the target.
func patched[T any](ctx context.Context, t *Task, target string, obj *T) (*T, error) {
	if t.Patch == nil {
		return obj, nil
	}
	data, err := json.Marshal(obj)
	if err != nil {
		return nil, err
	}
	if data, err = t.Patch(ctx, target, data); err != nil {
		return nil, fmt.Errorf("patch %s: %w", target, err)
	}
	out := new(T)
	if err := json.Unmarshal(data, out); err != nil {
		return nil, fmt.Errorf("patch %s: %w", target, err)
	}
	return out, nil
}
