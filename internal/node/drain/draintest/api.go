package draintest

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/port/kube"
)

// API has the calls that a drain makes. Any other one panics.
type API struct {
	kube.API
	Cluster *Cluster
	// Kubelet names the node whose kubelet's rights the client has; "" means an administrator.
	Kubelet string
}

func (a API) begin() (end func()) {
	a.Cluster.Lock.Lock()
	a.Cluster.Advance()
	return a.Cluster.Lock.Unlock
}

func forbidden(resource string) error {
	return apierrors.NewForbidden(corev1.Resource(resource), "", errors.New("not for a kubelet"))
}

// Get implements kube.API for Nodes.
func (a API) Get(_ context.Context, object kube.Object) error {
	defer a.begin()()
	if a.Kubelet != "" && a.Kubelet != object.GetName() {
		return forbidden("nodes")
	}
	for _, n := range a.Cluster.Nodes.List() {
		if n.Name == object.GetName() {
			*object.(*corev1.Node) = a.Cluster.nodeObject(n)
			return nil
		}
	}
	return apierrors.NewNotFound(corev1.Resource("nodes"), object.GetName())
}

// Put implements kube.API for ConfigMaps.
func (a API) Put(_ context.Context, object kube.Object) error {
	defer a.begin()()
	if a.Cluster.ConfigMaps == nil {
		a.Cluster.ConfigMaps = map[string]corev1.ConfigMap{}
	}
	a.Cluster.ConfigMaps[object.GetName()] = *object.(*corev1.ConfigMap)
	return nil
}

// Delete implements kube.API for ConfigMaps and pods.
func (a API) Delete(_ context.Context, object kube.Object) error {
	defer a.begin()()
	delete(a.Cluster.ConfigMaps, object.GetName())
	for _, p := range a.Cluster.pods {
		if p.uid() == object.GetUID() {
			p.deleted = time.Now()
		}
	}
	return nil
}

// List implements kube.API for Nodes and ConfigMaps.
func (a API) List(ctx context.Context, list runtime.Object, _, _ string) error {
	defer a.begin()()
	if a.Kubelet != "" {
		return forbidden("nodes")
	}
	nodes, isNodes := list.(*corev1.NodeList)
	if !isNodes {
		list.(*corev1.ConfigMapList).Items = slices.SortedFunc(maps.Values(a.Cluster.ConfigMaps), func(a, b corev1.ConfigMap) int {
			return strings.Compare(a.Name, b.Name)
		})
		return nil
	}
	all := a.Cluster.Nodes.List()
	if most, isSet := kube.PageLimit(ctx); isSet && most < len(all) {
		all, nodes.Continue = all[:most], "more"
	}
	for _, n := range all {
		nodes.Items = append(nodes.Items, a.Cluster.nodeObject(n))
	}
	a.Cluster.NodesListed += len(all)
	return nil
}

// Update implements kube.API for Nodes.
func (a API) Update(_ context.Context, object kube.Object) error {
	defer a.begin()()
	a.Cluster.Nodes.Update(object.(*corev1.Node))
	a.Cluster.Advance()
	return nil
}

// Admit is the dry run of kube.Admit.
func (a API) Admit(_ context.Context, p *corev1.Pod) error {
	defer a.begin()()
	switch {
	case a.Kubelet != "" && (p.Annotations[corev1.MirrorPodAnnotationKey] == "" || p.Spec.NodeName != a.Kubelet):
		return forbidden("pods")
	case a.Cluster.DeadWebhook:
		return apierrors.NewInternalError(errors.New(`failed calling webhook "pods.policy.example.com"`))
	}
	return nil
}

// Evict implements kube.API.
func (a API) Evict(_ context.Context, object *corev1.Pod) error {
	defer a.begin()()
	c := a.Cluster
	i := slices.IndexFunc(c.pods, func(p *pod) bool { return p.uid() == object.UID })
	if i < 0 {
		return apierrors.NewNotFound(corev1.Resource("pods"), object.Name)
	}
	p := c.pods[i]
	if p.ready() && c.Ready(p.app) <= p.app.MinAvailable {
		err := apierrors.NewTooManyRequests("the disruption budget of "+p.app.Name+" allows no eviction", 0)
		err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: policyv1.DisruptionBudgetCause, Message: err.Error()}}
		return err
	}
	p.deleted, c.Evictions = time.Now(), append(c.Evictions, p.name())
	c.Advance()
	return nil
}

type items[T any] struct {
	Items []T `json:"items"`
}

// Raw implements kube.API.
func (a API) Raw(_ context.Context, path string) ([]byte, error) {
	defer a.begin()()
	c := a.Cluster
	request, err := url.Parse(path)
	if err != nil {
		return nil, err
	}
	_, rest, _ := strings.Cut(request.Path, "/v1/")
	resource, name, _ := strings.Cut(strings.TrimPrefix(rest, "namespaces/"+Namespace+"/"), "/")
	named := slices.IndexFunc(c.Apps, func(app *App) bool { return app.Name == name })
	switch resource {
	case "pods":
		return a.pods(request.Query())
	case "persistentvolumeclaims":
		return json.Marshal(corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: name}})
	case "persistentvolumes":
		all := c.volumes()
		if i := slices.IndexFunc(all, func(v corev1.PersistentVolume) bool { return v.Name == name }); i >= 0 {
			return json.Marshal(all[i])
		}
		return json.Marshal(items[corev1.PersistentVolume]{all})
	case "services":
		var list items[corev1.Service]
		for _, app := range c.Apps {
			list.Items = append(list.Items, corev1.Service{
				ObjectMeta: metav1.ObjectMeta{Name: app.Name}, Spec: corev1.ServiceSpec{Selector: app.template().Labels},
			})
		}
		return json.Marshal(list)
	case "endpoints":
		return json.Marshal(c.endpointsOf(c.Apps[named]))
	}
	if a.Kubelet != "" {
		return nil, forbidden(resource)
	}
	switch {
	case resource == "namespaces":
		return json.Marshal(corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: c.Annotations}})
	case resource == "poddisruptionbudgets":
		return json.Marshal(items[policyv1.PodDisruptionBudget]{c.budgets()})
	case named < 0:
		return nil, apierrors.NewNotFound(corev1.Resource(resource), name)
	case resource == "daemonsets":
		return json.Marshal(c.daemonSet(c.Apps[named]))
	}
	return json.Marshal(c.controllerObject(c.Apps[named], resource))
}

// pods answers a request for the pods of one node, or of one application.
func (a API) pods(query url.Values) ([]byte, error) {
	node, byNode := strings.CutPrefix(query.Get("fieldSelector"), "spec.nodeName=")
	if a.Kubelet != "" && node != a.Kubelet {
		return nil, forbidden("pods")
	}
	selector, err := labels.Parse(query.Get("labelSelector"))
	if err != nil {
		return nil, err
	}
	var list items[corev1.Pod]
	for _, p := range a.Cluster.pods {
		if byNode && p.node == node || !byNode && selector.Matches(labels.Set(p.app.template().Labels)) {
			list.Items = append(list.Items, p.object())
		}
	}
	return json.Marshal(list)
}
