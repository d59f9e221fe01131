package drain

import (
	"cmp"
	"context"
	"maps"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// controller is what owns pods.
type controller struct {
	// Workload has the name, Custom, Desired and Ready.
	nodeinfo.Workload
	// selector finds the pods of a controller of Kubernetes. Those of a custom one are found by their owner.
	selector string
	// template is that of the next pod, nil for a custom controller.
	template *corev1.PodTemplateSpec
	// scheduled is the number of nodes on which a DaemonSet has a pod.
	scheduled int
	// metadata is that of the objects that were read, by path.
	metadata map[string]*metav1.ObjectMeta
}

// appsObject has the fields of Deployments, ReplicaSets, StatefulSets and DaemonSets.
type appsObject struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Replicas int                    `json:"replicas"`
		Selector *metav1.LabelSelector  `json:"selector"`
		Template corev1.PodTemplateSpec `json:"template"`
	} `json:"spec"`
	Status struct {
		ReadyReplicas          int `json:"readyReplicas"`
		NumberReady            int `json:"numberReady"`
		DesiredNumberScheduled int `json:"desiredNumberScheduled"`
		CurrentNumberScheduled int `json:"currentNumberScheduled"`
	} `json:"status"`
}

// ownerOf names the controller of a pod. It returns false for a pod without one, and for one that
// is meant to end, like that of a Job or a pipeline, which serves nobody.
func ownerOf(p *corev1.Pod) (nodeinfo.Workload, bool) {
	ref := metav1.GetControllerOf(p)
	ends := p.Spec.RestartPolicy == corev1.RestartPolicyNever || p.Spec.RestartPolicy == corev1.RestartPolicyOnFailure
	if ref == nil || ref.APIVersion == "batch/v1" || ends {
		return nodeinfo.Workload{}, false
	}
	return workloadAt(p.Namespace, ref), true
}

func workloadAt(namespace string, ref *metav1.OwnerReference) nodeinfo.Workload {
	return nodeinfo.Workload{
		APIVersion: ref.APIVersion, Kind: ref.Kind, Namespace: namespace, Name: ref.Name, Custom: ref.APIVersion != "apps/v1",
	}
}

// pathOf guesses the resource of a kind as Kubernetes' own tools do without discovery.
func pathOf(w nodeinfo.Workload) string {
	kind := schema.FromAPIVersionAndKind(w.APIVersion, w.Kind)
	resource, _ := meta.UnsafeGuessKindToResource(kind)
	names := []string{kind.Version, "namespaces", w.Namespace, resource.Resource, w.Name}
	if kind.Group == "" {
		return below("/api", names...)
	}
	return below("/apis", append([]string{kind.Group}, names...)...)
}

// readController reads a workload's controller as it is now, or returns nil if that is gone. A
// ReplicaSet stands for its Deployment, which may have pods in another one, too.
func readController(ctx context.Context, api kube.API, w nodeinfo.Workload) (*controller, error) {
	if w.Custom {
		return readCustom(ctx, api, w)
	}
	object, err := get[appsObject](ctx, api, pathOf(w), nil)
	if apierrors.IsNotFound(err) || err == nil && object.Metadata.DeletionTimestamp != nil {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	selector, err := metav1.LabelSelectorAsSelector(object.Spec.Selector)
	if err != nil {
		selector = labels.Nothing()
	}
	c := &controller{Workload: w, selector: selector.String(), template: &object.Spec.Template}
	c.Desired, c.Ready = object.Spec.Replicas, object.Status.ReadyReplicas
	if w.Kind == daemonSet {
		c.Desired, c.Ready = object.Status.DesiredNumberScheduled, object.Status.NumberReady
		c.scheduled = object.Status.CurrentNumberScheduled
	}
	c.identify(&object.Metadata)
	owner := metav1.GetControllerOf(&object.Metadata)
	if owner == nil || owner.APIVersion != "apps/v1" || owner.Kind != "Deployment" || w.Kind != "ReplicaSet" {
		return c, nil
	}
	w.Kind, w.Name = owner.Kind, owner.Name
	deployment, err := readController(ctx, api, w)
	if deployment != nil {
		deployment.template = c.template
		maps.Copy(deployment.metadata, c.metadata)
	}
	return deployment, err
}

func (c *controller) identify(metadata *metav1.ObjectMeta) {
	metadata.ManagedFields = nil
	c.UID, c.Generation = string(metadata.UID), metadata.Generation
	c.metadata = map[string]*metav1.ObjectMeta{pathOf(c.Workload): metadata}
}

// readCustom counts the pods of a controller whose object hactl does not understand.
func readCustom(ctx context.Context, api kube.API, w nodeinfo.Workload) (*controller, error) {
	c := &controller{Workload: w}
	c.Desired, c.Ready = 0, 0
	err := c.eachPod(ctx, api, func(p *corev1.Pod) bool {
		if p.DeletionTimestamp == nil {
			c.Desired++
		}
		if ready(p) {
			c.Ready++
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	object, err := get[metav1.PartialObjectMetadata](ctx, api, pathOf(w), nil)
	switch {
	case err == nil && object.DeletionTimestamp != nil, apierrors.IsNotFound(err) && c.Desired == 0:
		return nil, nil
	case err == nil:
		c.identify(&object.ObjectMeta)
	case c.Desired == 0:
		return nil, err
	}
	return c, nil // its path is only a guess
}

// eachPod visits the controller's pods that have not ended, until visit returns false.
func (c *controller) eachPod(ctx context.Context, api kube.API, visit func(*corev1.Pod) bool) error {
	var unknown error
	err := each(ctx, api, inNamespace(c.Namespace, "pods"), c.selector, func(p *corev1.Pod) bool {
		var owned bool
		owned, unknown = c.owns(ctx, api, p)
		return unknown == nil && (!owned || ended(p) || visit(p))
	})
	return cmp.Or(err, unknown)
}

// owns follows a pod's owners, because the selectors of two workloads may overlap.
func (c *controller) owns(ctx context.Context, api kube.API, p *corev1.Pod) (bool, error) {
	owner, owned := ownerOf(p)
	if !owned || c.Custom || c.Kind != "Deployment" || owner.Kind != "ReplicaSet" {
		return owned && owner.Title() == c.Title(), nil
	}
	at := pathOf(owner)
	if c.metadata[at] == nil {
		set, err := get[metav1.PartialObjectMetadata](ctx, api, at, nil)
		if err != nil {
			return false, ignoreDenied(err)
		}
		c.metadata[at] = &set.ObjectMeta
	}
	ref := metav1.GetControllerOf(c.metadata[at])
	return ref != nil && ref.Kind == c.Kind && ref.Name == c.Name, nil
}

// serving counts up to most pods of the controller that are ready and are accepted by counts. A pod
// stays ready for a while after its Node has been deleted, so that is asked, too.
func (c *controller) serving(ctx context.Context, api kube.API, most int, counts func(*corev1.Pod) bool) (n int, err error) {
	exists := map[string]bool{}
	var nodeErr error
	err = c.eachPod(ctx, api, func(p *corev1.Pod) bool {
		if !ready(p) || !counts(p) {
			return true
		}
		if _, asked := exists[p.Spec.NodeName]; !asked {
			_, err := getNode(ctx, api, p.Spec.NodeName)
			exists[p.Spec.NodeName] = err == nil
			if !apierrors.IsNotFound(err) {
				nodeErr = err
			}
		}
		if exists[p.Spec.NodeName] {
			n++
		}
		return n < most && nodeErr == nil
	})
	if err == nil {
		err = nodeErr
	}
	return n, err
}

// replacement returns the pod that the controller would create in the place of one.
func (c *controller) replacement(old *corev1.Pod) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: old.Namespace, Name: old.Name, OwnerReferences: old.OwnerReferences}}
	if c.template == nil {
		p.Labels, p.Annotations, p.Spec = old.Labels, old.Annotations, *old.Spec.DeepCopy()
		p.Spec.NodeName, p.Spec.EphemeralContainers = "", nil
		return p
	}
	p.Labels, p.Annotations, p.Spec = c.template.Labels, c.template.Annotations, *c.template.Spec.DeepCopy()
	if c.Kind != statefulSet {
		return p
	}
	// The template of a StatefulSet lacks the volumes of its claims.
	for _, v := range old.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			p.Spec.Volumes = withVolume(p.Spec.Volumes, v)
		}
	}
	return p
}

func withVolume(volumes []corev1.Volume, v corev1.Volume) []corev1.Volume {
	for i := range volumes {
		if volumes[i].Name == v.Name {
			volumes[i] = v
			return volumes
		}
	}
	return append(volumes, v)
}
