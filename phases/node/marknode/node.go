// Package marknode labels and taints this node's Node object.
package marknode

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is what the phase works from.
type Task struct {
	API  kube.API
	Node *config.Node
	// Cluster, if it is set, decides whether the node records its CRI socket.
	Cluster *config.Cluster
	// Worker leaves out the labels and taints.
	Worker bool
	// Limit is how long the kubelet may take to register the node.
	Limit time.Duration
	// RestartKubelet makes the kubelet register its node now, and says whether it had
	// to. It is called once, when there is an API server to register at. Nil
	// means that the kubelet takes its time.
	RestartKubelet func(context.Context) (bool, error)
}

// MarkPhase is phase mark-control-plane.
func MarkPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:    "mark-control-plane",
		Title:   "label and taint the node",
		Flags:   []string{"kubeconfig", "node-name"},
		Writes:  []string{"Node: labels and taints of a control plane"},
		Observe: observe,
		Apply:   apply,
	}
}

func observe(ctx context.Context, t *Task) (workflow.State, error) {
	n := t.object()
	if err := t.API.Get(ctx, n); err != nil {
		// An API server that has just started forbids what it has not learnt
		// of yet.
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) || kube.Unreachable(err) {
			return workflow.Missing, nil
		}
		return workflow.Missing, fmt.Errorf("read node %s: %w", t.Node.Name, err)
	}
	return workflow.DoneIf(t.isLeftAlone(n) || !t.update(n), nil)
}

// isLeftAlone reports whether the changes of the node were adopted.
func (t *Task) isLeftAlone(n *corev1.Node) bool {
	except, ok := t.API.(kube.Except)
	return ok && except.Leave(n)
}

func apply(ctx context.Context, t *Task) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	restart := sync.OnceValue(func() error { return t.restartKubelet(ctx) })
	c := wait.Condition{
		What:      "node " + t.Node.Name + " is registered by its kubelet and marked as a control plane",
		LimitName: "timeouts.kubeletHealthCheck",
		Check: func(ctx context.Context) (bool, string, error) {
			done, status, err := t.try(ctx)
			if err == nil && status == unregistered {
				err = restart()
			}
			return done, status, err
		},
	}
	if t.Worker {
		c.What = "node " + t.Node.Name + " is registered by its kubelet"
	}
	c.Wake, _ = t.API.Watch(ctx, t.object()) // without, the wait asks now and then
	return wait.For(ctx, t.Limit, c)
}

// unregistered is what try says while the kubelet has not registered the node.
const unregistered = "not registered yet"

// restart calls RestartKubelet, and reports that it did something.
func (t *Task) restartKubelet(ctx context.Context) error {
	if t.RestartKubelet == nil {
		return nil
	}
	did, err := t.RestartKubelet(ctx)
	if did {
		workflow.Report(ctx, "the API server is up: restarting the kubelet, so that it registers its node now")
	}
	return err
}

// try marks the node once. What another writer or the kubelet's registration
// can still change is not final.
func (t *Task) try(ctx context.Context) (bool, string, error) {
	n := t.object()
	err := t.API.Get(ctx, n)
	if err == nil {
		if !t.update(n) {
			return true, "", nil
		}
		err = t.API.Update(ctx, n)
	}
	switch {
	case err == nil:
		return true, "", nil
	case apierrors.IsNotFound(err):
		return false, unregistered, nil
	case apierrors.IsConflict(err):
		return false, "changed by another client in the meantime", nil
	case kube.Temporary(err), apierrors.IsForbidden(err):
		return false, err.Error(), nil
	}
	return false, "", fmt.Errorf("mark node %s: %w", t.Node.Name, err)
}

func (t *Task) object() *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node.Name}}
}

// mark sets the labels and the taints, and says whether that changed the
// node. Other taints stay; of a key and effect there can be only one.
func mark(n *corev1.Node, taints []corev1.Taint) bool {
	changed := false
	role, marked := n.Labels[config.ControlPlaneRole]
	if !marked { // only once, as kubeadm does: users remove it for MetalLB
		metav1.SetMetaDataLabel(&n.ObjectMeta, corev1.LabelNodeExcludeBalancers, "")
	}
	if !marked || role != "" {
		metav1.SetMetaDataLabel(&n.ObjectMeta, config.ControlPlaneRole, "")
		changed = true
	}
	for _, taint := range taints {
		at := slices.IndexFunc(n.Spec.Taints, func(live corev1.Taint) bool { return live.MatchTaint(&taint) })
		switch {
		case at < 0:
			n.Spec.Taints = append(n.Spec.Taints, taint)
		case n.Spec.Taints[at].Value != taint.Value:
			n.Spec.Taints[at] = taint
		default:
			continue
		}
		changed = true
	}
	return changed
}
