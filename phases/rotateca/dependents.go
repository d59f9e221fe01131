package rotateca

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/phases/shared/report"
)

// Dependent is a client that may lose access when the old keys are distrusted.
type Dependent struct {
	// Kind is "Pod" or "Secret", and Name begins with the namespace.
	Kind string `json:"kind"`
	Name string `json:"name"`
	Fix  string `json:"fix"`
}

func (t *Task) switched() time.Time {
	at, _ := time.Parse(time.RFC3339, t.record.Data[switchedField])
	return at
}

// oldPods returns the pods that were given the cluster's CA or a token before the signer changed.
// Nothing shows whether their programs have read the files again.
func (t *Task) oldPods(ctx context.Context, namespace string) ([]corev1.Pod, error) {
	list := &corev1.PodList{}
	err := t.api.List(ctx, list, namespace, "")
	return slices.DeleteFunc(list.Items, func(p corev1.Pod) bool {
		ended := p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
		return ended || p.Spec.NodeName == "" || !p.CreationTimestamp.Time.Before(t.switched()) ||
			!slices.ContainsFunc(p.Spec.Volumes, t.holdsKeys)
	}), err
}

func (t *Task) holdsKeys(v corev1.Volume) bool {
	ca := t.plan.has(ClusterCA)
	if v.Projected == nil {
		return ca && v.ConfigMap != nil && v.ConfigMap.Name == rootCA
	}
	return slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool {
		return ca && s.ConfigMap != nil && s.ConfigMap.Name == rootCA || t.plan.has(ServiceAccount) && s.ServiceAccountToken != nil
	})
}

func (t *Task) dependents(ctx context.Context) (list []Dependent, err error) {
	if !t.plan.affectsPods() {
		return nil, nil
	}
	pods, err := t.oldPods(ctx, "")
	for _, p := range pods {
		list = append(list, Dependent{"Pod", p.Namespace + "/" + p.Name, "restart"})
	}
	c, ok := t.plan.find(ServiceAccount)
	if err != nil || !ok {
		return list, err
	}
	err = t.eachSecret(ctx, corev1.SecretTypeServiceAccountToken, func(s *corev1.Secret) error {
		if c.Anchors[oldKey].signedToken(string(s.Data[corev1.ServiceAccountTokenKey])) {
			list = append(list, Dependent{"Secret", s.Namespace + "/" + s.Name, "recreate"})
		}
		return nil
	})
	return list, err
}

// summarize returns one line for each kind.
func summarize(list []Dependent) (lines []string) {
	var names []string
	for i, d := range list {
		if names = append(names, d.Name); i == len(list)-1 || list[i+1].Kind != d.Kind {
			lines, names = append(lines, fmt.Sprintf("%ss to %s: %s", d.Kind, d.Fix, report.Names(names, report.Most))), nil
		}
	}
	return lines
}

// unseenDependents describes the clients of the old keys that the API does not list.
func (t *Task) unseenDependents() (notes []string) {
	for _, k := range t.plan.keys() {
		notes = append(notes, map[Key]string{
			ClusterCA:      "Replace all copies of admin.conf and other kubeconfigs, also on separate load balancers.",
			FrontProxyCA:   "Update aggregated API servers that have their own copy of front-proxy-ca.crt.",
			EtcdCA:         "Give other clients of etcd new certificates: monitoring, backups, other clusters.",
			ServiceAccount: "Replace tokens that are used outside the cluster, and published copies of sa.pub.",
		}[k])
	}
	return append(notes, "--finish revokes all join tokens and the shared secret, and cannot be rolled back.")
}
