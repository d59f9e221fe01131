package identity

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// registerLimit is how long the kubelet may take to register its node. Without the
// identity, the node works all the same.
const registerLimit = 30 * time.Second

// RegisterPhase writes the identity of this machine to its Node.
func RegisterPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "register-identity", Title: "tell the cluster the identity of this machine", Writes: []string{"Node: annotation " + annotation},
		Worker: true, Hidden: true,
		Skip: func(t *Task) string {
			if !t.Key.stored {
				return "this machine has no identity; phase node-identity makes one"
			}
			return ""
		},
		Apply: func(ctx context.Context, t *Task) error {
			watching, cancel := context.WithCancel(ctx)
			defer cancel()
			c := wait.Condition{What: "node " + t.Node + " has the identity of its machine", Check: t.register}
			c.Wake, _ = t.API.Watch(watching, t.node()) // without it, the wait polls
			err := wait.For(ctx, registerLimit, c)
			var late *wait.TimeoutError
			if errors.As(err, &late) {
				workflow.Warn(ctx, "another machine can take over the name "+t.Node+" by mistake: "+err.Error()+"; to try again, run the same command again")
				return nil
			}
			return err
		},
	}
}

func (t *Task) node() *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node}}
}

// register tries once. The kubelet writes the Node at the same time, so an Update would often
// conflict. An API server that has just started forbids what it does not know yet.
func (t *Task) register(ctx context.Context) (bool, string, error) {
	n, own := t.node(), fingerprint(t.Key.public())
	err := t.API.Get(ctx, n)
	if err == nil && n.Annotations[annotation] != own {
		if t.DryRun { // the key may exist only in this run
			own = "(fingerprint of " + keyFile + ")"
		}
		n = t.node()
		metav1.SetMetaDataAnnotation(&n.ObjectMeta, annotation, own)
		err = t.API.Put(ctx, n)
	}
	switch {
	case err == nil:
		return true, "", nil
	case apierrors.IsNotFound(err):
		return false, "not registered yet", nil
	case kube.Temporary(err), apierrors.IsConflict(err), apierrors.IsForbidden(err):
		return false, err.Error(), nil
	}
	return false, "", fmt.Errorf("write the identity of this machine to node %s: %w", t.Node, err)
}
