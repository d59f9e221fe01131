package localbalancer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

// annotation of a Node is the address of its local balancer. Kubelets can write it; one that
// lies only harms its own node.
const annotation = "hactl.io/api-balancer"

// noteLimit is how long the API server may take to note the annotation.
const noteLimit = 15 * time.Second

// notePhase notes in the cluster whether this node has a local balancer. See Lacking.
func notePhase(has bool) workflow.Phase[Task] {
	value := func(t *Task, has bool) string {
		if has {
			return Address(t.Port)
		}
		return ""
	}
	title := "note that this node has a local balancer"
	if !has {
		title = "note that this node has no local balancer"
	}
	return workflow.Phase[Task]{
		Name: "note", Title: title, Writes: []string{"Node: annotation " + annotation},
		Skip: func(t *Task) string {
			if t.DryRun {
				return "in a dry run the node stays as it is"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			if !Installed(ctx, t.Host) {
				return workflow.Done, nil
			}
			if err := t.complete(ctx); err != nil {
				return workflow.Missing, err
			}
			n := t.object()
			err := t.reach(has).Get(ctx, n)
			return workflow.DoneIf(err == nil && n.Annotations[annotation] == value(t, has), nil)
		},
		Apply: func(ctx context.Context, t *Task) error { return t.note(ctx, t.reach(has), value(t, has)) },
		Undo:  func(ctx context.Context, t *Task) error { return t.note(ctx, t.reach(has), value(t, !has)) },
	}
}

// reach returns the API through the balancer or, if it is to be removed, without it.
func (t *Task) reach(balanced bool) kube.API {
	if balanced {
		return t.API(Address(t.Port))
	}
	return t.API(t.registration)
}

func (t *Task) object() *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node}}
}

// note writes the annotation, or removes it if address is "".
func (t *Task) note(ctx context.Context, api kube.API, address string) error {
	return kube.Retry(ctx, api, noteLimit, "node "+t.Node, func(ctx context.Context) error {
		n := t.object()
		if err := api.Get(ctx, n); err != nil || n.Annotations[annotation] == address {
			return err
		}
		if address == "" {
			delete(n.Annotations, annotation)
		} else {
			metav1.SetMetaDataAnnotation(&n.ObjectMeta, annotation, address)
		}
		return api.Update(ctx, n)
	})
}

// forgetLimit is how long a node that leaves the cluster tries to take back its annotation.
const forgetLimit = 5 * time.Second

// forget removes the annotation of a node that leaves the cluster: it may come back without a
// balancer.
func (t *Task) forget(ctx context.Context) error {
	if t.DryRun {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, forgetLimit)
	defer cancel()
	if err := t.complete(ctx); err != nil {
		return err
	}
	err := t.note(ctx, t.reach(false), "")
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// Lacking returns a fault that names the workers without a local balancer at the port. If
// kube-proxy used the loopback address there, their Services would no longer change.
func Lacking(ctx context.Context, api kube.API, port uint16) error {
	nodes := &kube.NodeMetaList{}
	if err := api.List(ctx, nodes, "", ""); err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	var names []string
	for _, n := range nodes.Items {
		_, plane := n.Labels[config.ControlPlaneRole]
		if !plane && n.Annotations[annotation] != Address(port) {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return faults.CodeUsage.Fault("these workers have no local balancer at "+Address(port)+": "+report.Names(names, report.Most),
		errors.New("kube-proxy would lose its connection to the cluster there"), fmt.Sprintf("on each of them: hactl lb agent install --bind-port %d", port), "then run the same command again")
}
