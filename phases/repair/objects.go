package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/webhooks"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Objects is the input of the repair of a cluster's objects. An object that exists is never changed,
// except to restart its pods.
type Objects struct {
	// API has the rights of an administrator, even if the binding of admin.conf is gone.
	API kube.API
	// Wanted returns the objects that the cluster must have.
	Wanted func(context.Context) ([]Wanted, error)
	Now    func() time.Time
}

// Wanted is an object as its phase writes it.
type Wanted struct {
	kube.Object
	// Addon is the one that it belongs to, if users can disable that.
	Addon string
	// Unknown says why its content is not known. Object then has only its name.
	Unknown error
}

// Diagnose returns the objects that are missing, the pods that need a restart, and the extensions of
// the API that have no server. With an error, the list may be incomplete.
func (o *Objects) Diagnose(ctx context.Context) (list []nodeinfo.Damage, err error) {
	var extensions []nodeinfo.Damage
	var reading sync.WaitGroup
	reading.Go(func() { extensions = webhooks.Dead(ctx, o.API) })
	found, err := o.diagnose(ctx)
	reading.Wait()
	for _, f := range found {
		list = append(list, f.Damage)
	}
	return append(list, extensions...), err
}

func (o *Objects) diagnose(ctx context.Context) (list findings, _ error) {
	wanted, err := o.Wanted(ctx)
	if err != nil {
		return nil, err
	}
	live, errs := make([]kube.Object, len(wanted)), make([]error, len(wanted))
	var reading sync.WaitGroup
	for i, w := range wanted {
		live[i] = w.DeepCopyObject().(kube.Object)
		reading.Go(func() { errs[i] = o.API.Get(ctx, live[i]) })
	}
	reading.Wait()
	for i, w := range wanted {
		if !apierrors.IsNotFound(errs[i]) {
			continue
		}
		errs[i], live[i] = nil, nil
		f := clusterFinding(kube.Title(w.Object), nodeinfo.Missing)
		f.Addon = w.Addon
		f.Fix = faults.Offer(w.fixes()...)
		list.add(f.with(nodeinfo.Write, func(ctx context.Context) error {
			if w.Unknown != nil {
				return w.Unknown
			}
			return kube.PutAll(ctx, o.API, wait.Outage, w.Object)
		}))
	}
	if err := errors.Join(errs...); err != nil {
		return list, err
	}
	for i, object := range live {
		if f := o.examineWorkload(ctx, object, live); f != nil {
			f.Addon = wanted[i].Addon
			list.add(f)
		}
		if set, is := object.(*appsv1.DaemonSet); is && set.Name == flannelPod {
			list.add(o.examineFlannelPods(ctx, set)...)
		}
	}
	return list, nil
}

// fixes returns what the user can do about a missing object, other than a repair.
func (w Wanted) fixes() (list []faults.Action) {
	if w.Unknown != nil {
		return []faults.Action{faults.Here.Run("name the cluster's configuration", "hactl node repair --config FILE")}
	}
	if _, isWorkload := w.Object.(*appsv1.Deployment); isWorkload && w.Addon != "" {
		list = append(list, faults.AnyControlPlane.Run("or only this addon, on a control plane", "hactl init phase addon "+w.Addon))
	}
	if w.Addon == "" || templateOf(w.Object) != nil { // the other objects of an addon follow its workload
		list = append(list, faults.AnyControlPlane.Run("if it was removed on purpose, record that on a control plane",
			"hactl diff --adopt '"+kube.Title(w.Object)+"'"))
	}
	return list
}

func clusterFinding(thing string, c nodeinfo.Condition, evidence ...string) *finding {
	return new(Task).found(nodeinfo.KindObject, thing, c, evidence...)
}

// restartedAt is the annotation with which kubectl rollout restart replaces the pods of a workload.
const restartedAt = "kubectl.kubernetes.io/restartedAt"

func templateOf(object kube.Object) *corev1.PodTemplateSpec {
	switch w := object.(type) {
	case *appsv1.Deployment:
		return &w.Spec.Template
	case *appsv1.DaemonSet:
		return &w.Spec.Template
	}
	return nil
}

// examineWorkload finds pods whose ServiceAccount was deleted and created again. Their tokens name
// the UID of the old one, so the API refuses them.
func (o *Objects) examineWorkload(ctx context.Context, workload kube.Object, live []kube.Object) *finding {
	template := templateOf(workload)
	i := slices.IndexFunc(live, func(object kube.Object) bool {
		_, isAccount := object.(*corev1.ServiceAccount)
		return isAccount && template != nil && object.GetName() == template.Spec.ServiceAccountName
	})
	if i < 0 {
		return nil
	}
	created := live[i].GetCreationTimestamp().Time
	restarted, _ := time.Parse(time.RFC3339, template.Annotations[restartedAt])
	if !workload.GetCreationTimestamp().Time.Before(created) || !restarted.Before(created) {
		return nil
	}
	pods := o.podsOf(ctx, workload)
	if !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.CreationTimestamp.Time.Before(created) }) {
		return nil
	}
	f := clusterFinding(kube.Title(workload), nodeinfo.Outdated, "its pods have the token of a ServiceAccount that was deleted")
	return f.with(nodeinfo.Start, func(ctx context.Context) error {
		return kube.Retry(ctx, o.API, wait.Outage, kube.Title(workload), func(ctx context.Context) error {
			if err := o.API.Get(ctx, workload); err != nil {
				return err
			}
			at := slices.MaxFunc([]time.Time{o.Now(), created}, time.Time.Compare)
			metav1.SetMetaDataAnnotation(&templateOf(workload).ObjectMeta, restartedAt, at.UTC().Format(time.RFC3339))
			return o.API.Update(ctx, workload)
		})
	})
}

// podsOf returns the pods of an addon that are not being deleted, none if they cannot be read.
func (o *Objects) podsOf(ctx context.Context, workload kube.Object) []corev1.Pod {
	var pods corev1.PodList
	label := templateOf(workload).Labels["k8s-app"]
	if label == "" || o.API.List(ctx, &pods, workload.GetNamespace(), "k8s-app="+label) != nil {
		return nil
	}
	return slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool { return p.DeletionTimestamp != nil })
}

// examineFlannelPods finds those that have not noticed that their Node was deleted and has registered again.
func (o *Objects) examineFlannelPods(ctx context.Context, set *appsv1.DaemonSet) (list findings) {
	var nodes kube.NodeMetaList
	if o.API.List(ctx, &nodes, "", "") != nil {
		return nil
	}
	unannounced := map[string]time.Time{}
	for _, n := range nodes.Items {
		if n.Annotations["flannel.alpha.coreos.com/backend-type"] == "" {
			unannounced[n.Name] = n.CreationTimestamp.Time
		}
	}
	if len(unannounced) == 0 {
		return nil
	}
	for _, p := range o.podsOf(ctx, set) {
		created := unannounced[p.Spec.NodeName]
		running := len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].State.Running != nil
		if !running || !p.Status.ContainerStatuses[0].State.Running.StartedAt.Time.Before(created) {
			continue
		}
		f := clusterFinding(kube.Title(&p), nodeinfo.Outdated, fmt.Sprintf("it is older than its Node, %s", textfile.Foreign(p.Spec.NodeName)))
		list.add(f.with(nodeinfo.Start, func(ctx context.Context) error { return o.API.Delete(ctx, &p) }))
	}
	return list
}

// Mend creates the missing objects, and restarts the pods that need it.
func (o *Objects) Mend(ctx context.Context, options workflow.Options) (mended, left []nodeinfo.Damage, _ error) {
	t := &Task{tried: map[attempt]error{}}
	for {
		list, err := o.diagnose(ctx)
		if err != nil {
			return mended, nil, err
		}
		if f, _ := t.next(list); f == nil {
			for _, f := range list {
				left = append(left, t.withFailures(f))
				mended = slices.DeleteFunc(mended, f.Same)
			}
			return mended, append(left, webhooks.Dead(ctx, o.API)...), nil
		}
		for f, remedy := t.next(list); f != nil; f, remedy = t.next(list) {
			t.tried[attempt{f.Thing, f.Condition, remedy}] = t.run(ctx, options, string(remedy), f.Thing+": "+remedy.Text(), f.cures[remedy])
			mended = append(mended, f.Damage)
		}
	}
}
