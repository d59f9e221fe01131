package drain

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// cordoned is an annotation of nodes that Evict has made unschedulable. Undo leaves
// other nodes as they are.
const cordoned = "hactl.io/cordoned"

// updateLimit gives a webhook for Nodes the time to come back: after a reboot, an API server reaches
// webhooks only once kube-proxy and the pod network run, which is later than the Node is Ready.
const updateLimit = 2 * time.Minute

// Undo makes the node schedulable again if Evict has made it unschedulable, also in an
// earlier run.
func (n Node) Undo(ctx context.Context) error {
	return n.update(ctx, n.Name, func(node *corev1.Node) bool {
		if !Pending(node) {
			return false
		}
		node.Spec.Unschedulable = false
		delete(node.Annotations, cordoned)
		return true
	})
}

// Pending reports whether Evict has made the node unschedulable, and Undo not schedulable.
func Pending(node *corev1.Node) bool { return node.Annotations[cordoned] != "" }

func (n Node) cordonAll(ctx context.Context, names []string) error {
	for _, name := range names {
		err := n.update(ctx, name, func(node *corev1.Node) bool {
			if node.Spec.Unschedulable {
				return false
			}
			node.Spec.Unschedulable = true
			metav1.SetMetaDataAnnotation(&node.ObjectMeta, cordoned, "true")
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// update writes a Node if change reports that it has changed it. A Node that is gone needs nothing.
func (n Node) update(ctx context.Context, name string, change func(*corev1.Node) bool) error {
	check := func(ctx context.Context) (bool, string, error) {
		node, err := getNode(ctx, n.API, name)
		if err == nil && change(node) {
			err = n.API.Update(ctx, node)
		}
		if apierrors.IsNotFound(err) {
			return true, "", nil
		}
		return retried(err)
	}
	return wait.For(ctx, updateLimit, wait.Condition{What: "node " + name + " is changed", Check: check})
}

// retried returns the result of a check after a call: some errors are worth another one, such as that
// of a webhook which does not answer.
func retried(err error) (bool, string, error) {
	if apierrors.IsConflict(err) || kube.Temporary(err) {
		return false, textfile.Foreign(err.Error()), nil
	}
	return err == nil, "", err
}
