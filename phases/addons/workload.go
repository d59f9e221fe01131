package addons

import (
	"context"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// workload is CoreDNS's Deployment or kube-proxy's DaemonSet, as the cluster has it.
type workload struct {
	kube.Object
	template *corev1.PodTemplateSpec
	// observed says that the controller has seen the latest change, manual that it replaces
	// no pods by itself.
	observed, manual       bool
	wanted, updated, ready int32
}

// readWorkload returns the workload of an addon, nil if it does not exist.
func readWorkload(ctx context.Context, api kube.API, addon string) (w *workload, err error) {
	meta := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: addon}
	if addon == CoreDNS {
		d := &appsv1.Deployment{ObjectMeta: meta}
		err = api.Get(ctx, d)
		w = &workload{
			Object: d, template: &d.Spec.Template,
			observed: d.Status.ObservedGeneration >= d.Generation, manual: d.Spec.Paused,
			updated: d.Status.UpdatedReplicas, ready: d.Status.ReadyReplicas,
		}
		if d.Spec.Replicas != nil {
			w.wanted = *d.Spec.Replicas
		}
	} else {
		d := &appsv1.DaemonSet{ObjectMeta: meta}
		err = api.Get(ctx, d)
		w = &workload{
			Object: d, template: &d.Spec.Template,
			observed: d.Status.ObservedGeneration >= d.Generation,
			manual:   d.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType,
			wanted:   d.Status.DesiredNumberScheduled, updated: d.Status.UpdatedNumberScheduled, ready: d.Status.NumberReady,
		}
	}
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return w, err
}

// enabled returns the addons that the configuration has.
func (t *Task) enabled() []string {
	var list []string
	if !t.Cluster.ProxyDisabled {
		list = append(list, KubeProxy)
	}
	if !t.Cluster.DNS.Disabled {
		list = append(list, CoreDNS)
	}
	return list
}

// AdmissionCheck is the preflight check PodAdmission. A controller deletes an addon's old pod
// before it finds out that it cannot create the new one.
func AdmissionCheck(t *Task) faults.Check {
	return faults.Check{Name: "PodAdmission", Run: func(ctx context.Context) error {
		return checkAdmission(ctx, kube.Patient(t.API, t.Limit), t.enabled()...)
	}}
}

// checkAdmission returns a *faults.Fault if the cluster would not create pods of the addons.
func checkAdmission(ctx context.Context, api kube.API, names ...string) error {
	for _, name := range names {
		w, err := readWorkload(ctx, api, name)
		if err != nil {
			return err
		}
		if w == nil {
			continue
		}
		pod := &corev1.Pod{ObjectMeta: w.template.ObjectMeta, Spec: w.template.Spec}
		pod.Namespace, pod.Name = metav1.NamespaceSystem, name+"-dry-run"
		if err := kube.Admit(ctx, api, pod); err != nil {
			return faults.CodePreflight.Fault("the cluster cannot create pods of "+name, err).With(
				faults.AnyControlPlane.Run("repair or remove what refuses them",
					"kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations"))
		}
	}
	return nil
}
