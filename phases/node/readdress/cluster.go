package readdress

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	bootstrap "k8s.io/cluster-bootstrap/token/api"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/templates/staticpod"
)

// ConfigMaps returns those in which the address is replaced, as NAMESPACE/NAME.
func ConfigMaps() []string {
	return []string{
		"kube-system/kubeadm-config", "kube-system/kubelet-config", "kube-system/kube-proxy", "kube-public/cluster-info",
	}
}

func updateConfigMaps(ctx context.Context, t *Task) error {
	api, names := t.OwnAPI(ctx), ConfigMaps()
	if t.together() { // only then can the virtual address move
		names = append(names, "kube-system/hactl-config")
	}
	for _, name := range names {
		update := func(ctx context.Context) error { return t.updateConfigMap(ctx, api, name) }
		if err := kube.Retry(ctx, api, t.Timeouts.KubernetesAPI, "ConfigMap "+name, update); err != nil {
			return err
		}
	}
	return nil
}

func (t *Task) updateConfigMap(ctx context.Context, api kube.API, name string) error {
	cm := &corev1.ConfigMap{}
	cm.Namespace, cm.Name, _ = strings.Cut(name, "/")
	if err := api.Get(ctx, cm); err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	if !t.outdatesData(cm) {
		return nil
	}
	for key, text := range cm.Data {
		if strings.HasPrefix(key, bootstrap.JWSSignatureKeyPrefix) {
			delete(cm.Data, key) // a join waits for the controller-manager's new signature, but fails on a wrong one
			continue
		}
		if err := t.keep(ctx, path.Join("configmaps", name, path.Base(key)), []byte(text)); err != nil {
			return err
		}
		cm.Data[key] = t.Change.replace(text)
	}
	if !slices.Contains(t.Change.ConfigMaps, name) {
		t.Change.ConfigMaps = append(t.Change.ConfigMaps, name)
	}
	if err := t.save(ctx); err != nil {
		return err
	}
	return api.Update(ctx, cm)
}

func (t *Task) outdatesData(cm *corev1.ConfigMap) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(cm.Data)), t.Change.outdates)
}

func awaitNode(ctx context.Context, t *Task) error {
	api, began := t.OwnAPI(ctx), t.Now()
	return t.await(ctx, wait.Condition{What: "the kubelet reports", Check: func(ctx context.Context) (bool, string, error) {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Name}}
		lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: t.Name}}
		switch err := cmp.Or(api.Get(ctx, n), api.Get(ctx, lease)); {
		case err != nil:
			return false, err.Error(), nil
		case lease.Spec.RenewTime == nil || lease.Spec.RenewTime.Time.Before(began):
			return false, "it has not renewed its Lease; if it uses a load balancer, that needs the new address", nil
		case slices.ContainsFunc(roster.Addresses(n), t.Change.outdates):
			return false, "the Node has the old address", nil
		case !t.Change.ControlPlane:
			return true, "", nil
		}
		pods, err := roster.Pods(ctx, api, "") // other nodes find this one by its mirror pods
		stale := slices.ContainsFunc(pods, func(p corev1.Pod) bool {
			return p.Spec.NodeName == t.Name && t.Change.outdates(roster.ServerURL(&p)+" "+p.Annotations[roster.ClientURLs])
		})
		return err == nil && !stale, "the mirror pods have the old address", nil
	}}, "if a load balancer forwards to the old address, correct it", "read the kubelet's log: journalctl -u kubelet")
}

// Leftovers returns files and objects of others that still name the old address, as far as they
// can be read.
func (t *Task) Leftovers(ctx context.Context) (list []string) {
	files := slices.Concat([]string{"/etc/hosts", "/root/.kube/config", nodefiles.KineSettings},
		t.list(ctx, "/etc/cni/net.d", ""), t.list(ctx, config.KubernetesDir, ".yaml"))
	if !t.Change.ControlPlane {
		files = append(files, staticpod.Path(config.ManifestsDir, roster.APIServer))
	}
	for _, file := range files {
		if data, _ := t.read(ctx, file); t.Change.outdates(string(data)) {
			list = append(list, file)
		}
	}
	serving, _ := t.Kubelet.ServingPair(ctx, t.Host)
	if _, err := t.reissue(ctx, serving); err != nil {
		list = append(list, serving)
	}
	if t.notOfTheCluster() != "" {
		return list
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	api, settings, sets := t.OwnAPI(ctx), &corev1.ConfigMapList{}, &appsv1.DaemonSetList{}
	_ = api.List(ctx, settings, metav1.NamespaceSystem, "")
	_ = api.List(ctx, sets, "", "")
	for _, cm := range settings.Items {
		if !strings.HasPrefix(cm.Name, "hactl-") && t.outdatesData(&cm) { // hactl's hold history
			list = append(list, kube.Title(&cm))
		}
	}
	for _, set := range sets.Items {
		if spec, _ := yaml.Marshal(set.Spec); t.Change.outdates(string(spec)) {
			list = append(list, kube.Title(&set))
		}
	}
	for _, at := range []string{"/api/v1/persistentvolumes", "/api/v1/services", "/apis/metallb.io/v1beta1/ipaddresspools"} {
		list = append(list, t.objectsAt(ctx, api, at)...)
	}
	return list
}

// objectsAt returns the objects of a collection whose specification names an old address.
func (t *Task) objectsAt(ctx context.Context, api kube.API, at string) (names []string) {
	var list struct {
		Items []struct {
			Metadata metav1.ObjectMeta
			Spec     json.RawMessage
		}
	}
	data, _ := api.Raw(ctx, at) // the cluster may lack the kind
	_ = json.Unmarshal(data, &list)
	for _, item := range list.Items {
		if t.Change.outdates(string(item.Spec)) {
			names = append(names, path.Base(at)+" "+path.Join(item.Metadata.Namespace, item.Metadata.Name))
		}
	}
	return names
}
