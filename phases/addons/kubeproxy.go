package addons

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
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
	if err := t.keepServer(ctx, o.ConfigMap); err != nil {
		return nil, err
	}
	if o.DaemonSet, err = patched(ctx, t, TargetKubeProxy, o.DaemonSet); err != nil {
		return nil, err
	}
	return []kube.Object{o.ServiceAccount, o.ClusterRoleBinding, o.Role, o.RoleBinding, o.ConfigMap, o.DaemonSet}, nil
}

// proxyKubeconfig is the key of kube-proxy's ConfigMap that names its server.
const proxyKubeconfig = "kubeconfig.conf"

// keepServer gives the wanted ConfigMap the kubeconfig that the cluster has, if someone else has
// chosen its server. kubespray, for one, points it to a proxy on each node.
func (t *Task) keepServer(ctx context.Context, want *corev1.ConfigMap) error {
	if t.API == nil || t.OwnServers == nil {
		return nil
	}
	_, kubeconfig, err := t.ForeignServer(ctx)
	if kubeconfig != "" {
		want.Data[proxyKubeconfig] = kubeconfig
		delete(want.Annotations, templates.HashAnnotation)
	}
	return err
}

// ForeignServer returns kube-proxy's server and its kubeconfig, unless hactl has written that server:
// as one of OwnServers, as Endpoint, or for the local balancers.
func (t *Task) ForeignServer(ctx context.Context) (server, kubeconfig string, _ error) {
	live := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: KubeProxy}}
	err := kube.Patient(t.API, t.Limit).Get(ctx, live)
	switch {
	case apierrors.IsNotFound(err), err == nil && templates.Signed(live):
		return "", "", nil
	case err != nil:
		return "", "", fmt.Errorf("read ConfigMap kube-system/%s: %w", KubeProxy, err)
	}
	conf, unreadable := clientcmd.Load([]byte(live.Data[proxyKubeconfig]))
	if unreadable != nil { // kube-proxy cannot use it either
		return "", "", nil
	}
	cluster := nodefiles.Current(conf).Cluster
	if cluster == nil || cluster.Server == "https://"+t.Endpoint.String() || slices.Contains(t.OwnServers, cluster.Server) ||
		cluster.TLSServerName == config.ServerName && strings.HasPrefix(cluster.Server, "https://127.0.0.1:") {
		return "", "", nil
	}
	return cluster.Server, live.Data[proxyKubeconfig], nil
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
