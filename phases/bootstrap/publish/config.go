package publish

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
)

// kept is a ConfigMap that stores a configuration for nodes to read, and the
// sub-phase of upload-config that writes it.
type kept struct {
	phase           string
	name, key, role string
}

// kubeadm reads the first two (kubeadm v1.37, constants/constants.go). The third is
// specific to hactl.
var (
	keptCluster = kept{"kubeadm", "kubeadm-config", "ClusterConfiguration", "kubeadm:nodes-kubeadm-config"}
	keptKubelet = kept{"kubelet", "kubelet-config", "kubelet", "kubeadm:kubelet-config"}
	keptOwn     = kept{"hactl", "hactl-config", "HighAvailability", "hactl:nodes-hactl-config"}
)

const admins = "kubeadm:cluster-admins"

// ConfigPhase is phase upload-config. It stores the configuration of the cluster and
// of its kubelets in the cluster.
func ConfigPhase() workflow.Phase[Task] {
	cluster := keptCluster.upload("store the configuration of the cluster", encodeCluster)
	cluster.Writes = append(cluster.Writes, "ClusterRoleBinding "+admins)
	own := keptOwn.upload("store the configuration of hactl", encodeOwn)
	own.Hidden = true
	own.Skip = func(t *Task) string {
		if t.Cluster.HighAvailability == (config.HighAvailability{}) {
			return "the configuration has no HighAvailability" // an existing ConfigMap is kept
		}
		return ""
	}
	return workflow.Phase[Task]{
		Name:    "upload-config",
		Aliases: []string{"uploadconfig"},
		Title:   "store the configuration in the cluster",
		Flags:   []string{"cri-socket", "kubeconfig"}, Version: true,
		Phases: []workflow.Phase[Task]{cluster, keptKubelet.upload("store the configuration of the kubelets", encodeKubelet), own},
	}
}

// upload returns the phase that writes the ConfigMap, and the right to read it for
// nodes and joining nodes.
func (k kept) upload(title string, encode func(*Task) ([]byte, error)) workflow.Phase[Task] {
	objects := func(t *Task) ([]kube.Object, error) {
		data, err := encode(t)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", k.name, err)
		}
		cm := k.configMap(data)
		readers := []rbacv1.Subject{templates.Group(config.NodeGroup), templates.Group(templates.NodesGroup)}
		var list []kube.Object
		switch k {
		case keptCluster:
			// The group of admin.conf. super-admin.conf needs no binding: its
			// group is built into kube-apiserver.
			list = append(list, templates.Bind(admins, "cluster-admin", templates.Group(admins)))
		case keptKubelet:
			slices.Reverse(readers) // as kubeadm orders them
			if !t.Cluster.KubeletGiven {
				templates.Sign(cm)
			}
		}
		role, binding := templates.Reader{
			Name: k.role, Namespace: metav1.NamespaceSystem, Resource: "configmaps", Object: k.name,
		}.Grant(readers...)
		return append(list, cm, role, binding), nil
	}
	return workflow.Phase[Task]{
		Name: k.phase, Title: title,
		Writes: []string{"ConfigMap kube-system/" + k.name, "Role and RoleBinding kube-system/" + k.role},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			objs, err := objects(t)
			if err != nil {
				return workflow.Missing, err
			}
			same, err := kube.MatchAll(ctx, t.API, t.Limit, objs...)
			if err != nil || !same {
				return workflow.Missing, explain(err)
			}
			return workflow.Done, nil
		},
		Apply: func(ctx context.Context, t *Task) error {
			objs, err := objects(t)
			if err != nil {
				return err
			}
			return explain(kube.PutAll(ctx, t.API, t.Limit, objs...))
		},
	}
}

func encodeCluster(t *Task) ([]byte, error) { return kubeadm.EncodeStored(t.Cluster) }
func encodeKubelet(t *Task) ([]byte, error) { return kubeadm.EncodeKubelet(t.Cluster) }
func encodeOwn(t *Task) ([]byte, error) {
	return kubeadm.EncodeOwn(&t.Cluster.HighAvailability)
}

func (k kept) configMap(data []byte) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: k.name},
		Data:       map[string]string{k.key: string(data)},
	}
}

// explain adds a fix to a forbidden request: only super-admin.conf can give
// admin.conf its rights.
func explain(err error) error {
	if !apierrors.IsForbidden(err) {
		return err
	}
	return &faults.Fault{
		What: "this user lacks the rights that hactl needs",
		Why:  err,
		Fixes: faults.Words(
			"on the first control-plane node: hactl init phase upload-config kubeadm --kubeconfig "+config.KubernetesDir+"/super-admin.conf",
			"then run the same command again",
		),
	}
}
