package recovery

import (
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// SavedNode is the input of the phases that give this machine what the saved node had.
type SavedNode struct {
	Host host.Files
	// Dirs are directories without which static pods do not start.
	Dirs  []string
	API   kube.API
	Limit time.Duration
	// Name is this node's. Was is the Node in the snapshot, nil if it is not known.
	Name string
	Was  *corev1.Node
	// Endpoint is where kube-proxy is to find the API.
	Endpoint config.HostPort
}

// LastingTaints returns the taints that no controller sets and removes. It is never nil.
func LastingTaints(n *corev1.Node) []corev1.Taint {
	return slices.DeleteFunc(append([]corev1.Taint{}, n.Spec.Taints...), func(t corev1.Taint) bool {
		return strings.HasPrefix(t.Key, "node.kubernetes.io/") || strings.HasPrefix(t.Key, "node.cloudprovider.kubernetes.io/")
	})
}

// DirectoriesPhase creates Dirs.
func DirectoriesPhase() workflow.Phase[SavedNode] {
	return workflow.Phase[SavedNode]{
		Name: "directories", Title: "create the directories that static pods mount", Hidden: true,
		Apply: func(ctx context.Context, t *SavedNode) error {
			for _, dir := range t.Dirs {
				if err := t.Host.Mkdir(ctx, dir, 0o755); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// LabelsPhase gives this node the labels of the saved one, except those that describe a machine.
func LabelsPhase() workflow.Phase[SavedNode] {
	return workflow.Phase[SavedNode]{
		Name: "labels", Title: "restore the labels of the node", Hidden: true,
		Apply: func(ctx context.Context, t *SavedNode) error {
			for t.Was != nil {
				if err := t.label(ctx); !apierrors.IsConflict(err) {
					return err
				}
			}
			return nil
		},
	}
}

func (t *SavedNode) label(ctx context.Context) error {
	api, n := kube.Patient(t.API, t.Limit), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Name}}
	if err := api.Get(ctx, n); err != nil {
		return err
	}
	delete(n.Labels, corev1.LabelNodeExcludeBalancers)
	for key, value := range t.Was.Labels {
		chosen := strings.HasPrefix(key, "node-role.") || strings.Contains(key, "node-restriction.") || key == corev1.LabelNodeExcludeBalancers
		if chosen || !strings.Contains(key, "kubernetes.io/") && !strings.Contains(key, "hactl.io/") {
			metav1.SetMetaDataLabel(&n.ObjectMeta, key, value)
		}
	}
	return api.Update(ctx, n)
}
