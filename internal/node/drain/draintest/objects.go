package draintest

import (
	"fmt"
	"maps"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const driver = "disks.example.com"

func cores(n int64) resource.Quantity { return *resource.NewQuantity(n, resource.DecimalSI) }

func condition(met bool) corev1.ConditionStatus {
	if met {
		return corev1.ConditionTrue
	}
	return corev1.ConditionFalse
}

func (c *Cluster) nodeObject(n Node) corev1.Node {
	object := corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: n.Name, Labels: map[string]string{corev1.LabelHostname: n.Name}, Annotations: maps.Clone(n.Annotations)},
		Spec:       corev1.NodeSpec{Unschedulable: n.Cordoned, Taints: n.Taints},
		Status: corev1.NodeStatus{
			Allocatable: corev1.ResourceList{corev1.ResourceCPU: cores(n.CPU), corev1.ResourcePods: cores(110)},
			Conditions:  []corev1.NodeCondition{{Type: corev1.NodeReady, Status: condition(!n.Off)}},
		},
	}
	maps.Copy(object.Labels, n.Labels)
	for _, p := range c.released {
		if p.node == n.Name && p.app.Attached && (c.StuckVolumes || time.Since(p.deleted) < EndTime+DetachTime) {
			name := corev1.UniqueVolumeName("kubernetes.io/csi/" + driver + "^" + p.name())
			object.Status.VolumesAttached = append(object.Status.VolumesAttached, corev1.AttachedVolume{Name: name})
		}
	}
	return object
}

func controlledBy(kind, name string) []metav1.OwnerReference {
	return []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: kind, Name: name, UID: types.UID(kind + name), Controller: new(true)}}
}

func (a *App) template() corev1.PodTemplateSpec {
	own := map[string]string{"app": a.Name}
	if a.Overlaps != "" {
		own = map[string]string{"app": a.Overlaps, "role": a.Name}
	}
	t := corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: own}}
	t.Spec.NodeSelector = a.NodeSelector
	t.Spec.Containers = []corev1.Container{{Name: "main", Resources: corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: cores(a.CPU)},
	}}}
	if a.Tolerant {
		t.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	}
	siblings := []corev1.PodAffinityTerm{{LabelSelector: &metav1.LabelSelector{MatchLabels: own}, TopologyKey: corev1.LabelHostname}}
	switch {
	case a.Apart:
		t.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: siblings}}
	case a.Together:
		t.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: siblings}}
	case a.Spread:
		t.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{
			{MaxSkew: 1, TopologyKey: corev1.LabelHostname, WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: siblings[0].LabelSelector},
		}
	case a.Pipeline:
		t.Spec.RestartPolicy = corev1.RestartPolicyNever
	}
	return t
}

func (c *Cluster) daemonSet(a *App) appsv1.DaemonSet {
	set := c.controllerObject(a, "daemonsets")
	return appsv1.DaemonSet{
		ObjectMeta: set.ObjectMeta, Spec: appsv1.DaemonSetSpec{Selector: set.Spec.Selector, Template: set.Spec.Template},
		Status: appsv1.DaemonSetStatus{
			DesiredNumberScheduled: int32(a.Replicas), CurrentNumberScheduled: int32(len(c.Hosts(a))), NumberReady: int32(c.Ready(a)),
		},
	}
}

func (c *Cluster) budgets() (list []policyv1.PodDisruptionBudget) {
	for _, a := range c.Apps {
		if a.MinAvailable == 0 {
			continue
		}
		b := policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Name: a.Name}}
		b.Spec.Selector = &metav1.LabelSelector{MatchLabels: a.template().Labels}
		b.Status.ExpectedPods, b.Status.DesiredHealthy = int32(a.Replicas), int32(a.MinAvailable)
		b.Status.DisruptionsAllowed = int32(max(0, c.Ready(a)-a.MinAvailable))
		list = append(list, b)
	}
	return list
}

// controllerObject has the fields that a ReplicaSet shares with a Deployment and a StatefulSet.
func (c *Cluster) controllerObject(a *App, resource string) appsv1.ReplicaSet {
	t := a.template()
	object := appsv1.ReplicaSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: Namespace, Name: a.Name, Annotations: a.Annotations},
		Spec:       appsv1.ReplicaSetSpec{Replicas: new(int32(a.Replicas)), Selector: &metav1.LabelSelector{MatchLabels: t.Labels}, Template: t},
		Status:     appsv1.ReplicaSetStatus{ReadyReplicas: int32(c.Ready(a))},
	}
	if resource == "replicasets" {
		object.OwnerReferences = controlledBy("Deployment", a.Name)
	}
	return object
}

func (p *pod) uid() types.UID { return types.UID(fmt.Sprint(p.serial)) }

func (p *pod) object() corev1.Pod {
	t := p.app.template()
	object := corev1.Pod{ObjectMeta: t.ObjectMeta, Spec: t.Spec}
	object.Namespace, object.Name, object.UID = Namespace, p.name(), p.uid()
	object.CreationTimestamp, object.OwnerReferences = metav1.NewTime(p.created), controlledBy("ReplicaSet", p.app.Name)
	object.Spec.NodeName = p.node
	if !p.app.Tolerant { // as admission does
		object.Spec.Tolerations = []corev1.Toleration{{
			Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: new(int64(300)),
		}}
	}
	object.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodReady, Status: condition(p.ready()), LastTransitionTime: metav1.NewTime(p.kubeletRestarted)},
		{Type: corev1.PodScheduled, Status: condition(p.node != ""), Message: "no node is available"},
	}
	if !p.deleted.IsZero() {
		object.DeletionTimestamp = new(metav1.NewTime(p.deleted))
	}
	if p.app.Daemon {
		object.OwnerReferences = controlledBy("DaemonSet", p.app.Name)
		object.Status.Conditions[0].LastTransitionTime = metav1.NewTime(p.started)
	}
	if p.app.Pipeline {
		object.OwnerReferences = controlledBy("Workflow", p.app.Name)
		object.OwnerReferences[0].APIVersion = "pipelines.example.com/v1"
	}
	if p.app.stateful() {
		object.OwnerReferences = controlledBy("StatefulSet", p.app.Name)
		claim := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: p.name()}
		object.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: claim}}}
	}
	return object
}

// volumes have the names of their claims and their pods.
func (c *Cluster) volumes() (list []corev1.PersistentVolume) {
	for _, a := range c.Apps {
		for i := 0; a.stateful() && i < max(a.Replicas, len(a.LocalVolumes)); i++ {
			v := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(a.Name, "-", i)}}
			v.Spec.ClaimRef = &corev1.ObjectReference{Namespace: Namespace, Name: v.Name}
			if a.Attached {
				v.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: driver, VolumeHandle: v.Name}
			} else {
				on := corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: a.LocalVolumes[i : i+1]}
				v.Spec.Local = &corev1.LocalVolumeSource{Path: "/data"}
				v.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
					NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{on}}},
				}}
			}
			list = append(list, v)
		}
	}
	return list
}

// endpoints has the JSON of an Endpoints object.
type endpoints struct {
	Subsets [1]struct {
		Addresses         []target `json:"addresses"`
		NotReadyAddresses []target `json:"notReadyAddresses"`
	} `json:"subsets"`
}

type target struct {
	TargetRef corev1.ObjectReference `json:"targetRef"`
}

func (c *Cluster) endpointsOf(a *App) (e endpoints) {
	subset := &e.Subsets[0]
	for _, p := range c.pods {
		address := target{corev1.ObjectReference{UID: p.uid()}}
		switch {
		case p.app != a || p.node == "" || !p.deleted.IsZero():
		case p.ready():
			subset.Addresses = append(subset.Addresses, address)
		default:
			subset.NotReadyAddresses = append(subset.NotReadyAddresses, address)
		}
	}
	return e
}
