package rotateca

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// Dependent is an object that may stop working in the next stage, or keeps a key trusted beyond it.
type Dependent struct {
	// Kind is that of the object. The Name of a Pod or Secret begins with the namespace.
	Kind string `json:"kind"`
	Name string `json:"name"`
	Fix  string `json:"fix"`
}

func restartPod(p *corev1.Pod) Dependent {
	return Dependent{"Pod", p.Namespace + "/" + p.Name, "restart"}
}

func (t *Task) switched() time.Time { return t.timeOf(switchedField) }

// checkDependents pauses the rotation while the next stage could break what runs in the cluster.
func (t *Task) checkDependents(ctx context.Context) error {
	s := t.stage()
	if c, ok := t.plan.find(FrontProxyCA); ok && s == trust {
		if err := t.awaitDelegatedTrust(ctx, c); err != nil {
			return err
		}
	}
	list, err := t.dependents(ctx)
	if err != nil || len(list) == 0 {
		return err
	}
	what := "some clients may still depend on the " + s.signer().other().String() + " keys"
	if s == trust {
		what = "some aggregated API servers may not accept the new front-proxy-ca yet"
	}
	if err := t.pause(ctx, t.Goal); err != nil {
		return err
	}
	return faults.CodeUnsafe.Fault(what, errors.New(strings.Join(summarize(list), "; ")),
		"do that, then run the same command again; to see them all: hactl certs rotate-ca --status -o json",
		"or continue although they may stop working: --force")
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
	ca := t.plan.has(ClusterCA) && t.stage() != revert // pods have never been without the old CA
	if v.Projected == nil {
		return ca && v.ConfigMap != nil && v.ConfigMap.Name == rootCA
	}
	return slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool {
		return ca && s.ConfigMap != nil && s.ConfigMap.Name == rootCA || t.plan.has(ServiceAccount) && s.ServiceAccountToken != nil
	})
}

// dependents returns what stands in the way of the next stage, in either direction.
func (t *Task) dependents(ctx context.Context) ([]Dependent, error) {
	if t.stage() == trust {
		return t.unpreparedServers(ctx)
	}
	clients, err := t.staleClients(ctx)
	if err != nil {
		return nil, err
	}
	bundles, err := t.staleBundles(ctx)
	return append(clients, bundles...), err
}

// staleClients returns the pods and Secrets that may hold something of the keys that no longer sign.
func (t *Task) staleClients(ctx context.Context) (list []Dependent, err error) {
	if !t.plan.affectsPods() {
		return nil, nil
	}
	pods, err := t.oldPods(ctx, "")
	for i := range pods {
		list = append(list, restartPod(&pods[i]))
	}
	c, ok := t.plan.find(ServiceAccount)
	if err != nil || !ok {
		return list, err
	}
	err = t.eachSecret(ctx, corev1.SecretTypeServiceAccountToken, func(s *corev1.Secret) error {
		if c.Anchors[t.stage().signer().other()].signedToken(string(s.Data[corev1.ServiceAccountTokenKey])) {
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

// unseenDependents describes the dependents that the API does not list.
func (t *Task) unseenDependents() (notes []string) {
	switch t.stage() {
	case trust:
		return nil
	case revert:
		return []string{"Replace the kubeconfigs, certificates and tokens that were issued while the new keys signed."}
	}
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
