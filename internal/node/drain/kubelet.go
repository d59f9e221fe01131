package drain

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// A kubelet's credentials show its own Node, the pods and volumes on that, and all Services with
// their Endpoints (k8s.io/kubernetes v1.37, plugin/pkg/auth/authorizer/rbac/bootstrappolicy). This
// file has what a drain can make of these.

// judgeAsKubelet finds webhooks that fail, and pods that their volumes pin.
func (s *surveyor) judgeAsKubelet(ctx context.Context, f *finding) error {
	node, err := getNode(ctx, s.api, f.Node)
	if err != nil {
		return err
	}
	f.Partial, s.nodes = true, []corev1.Node{*node}
	clear(s.owners)
	err = s.askOwners(ctx, f, func(ctx context.Context, owner nodeinfo.Workload, p *corev1.Pod) (a answer, err error) {
		owner.Desired = 1
		a.controller = &controller{Workload: owner}
		if s.refusals.Load() < enoughRefusals {
			a.refusal, err = failingWebhook(ctx, s.api, node, p)
		}
		return a, err
	})
	for _, g := range f.groups {
		g.Desired, g.Movable = g.Here, g.Here
		for _, v := range f.volumes[g.pods[0].UID] {
			if g.Obstacle == "" && s.pins(v, f.Node) {
				g.Obstacle, g.Detail, g.Movable = nodeinfo.Pinned, "its volume "+v.Name+" is on this node", 0
			}
		}
	}
	return err
}

// subsets has the fields of an Endpoints object that say where pods are.
type subsets struct {
	Subsets []struct {
		Addresses         []address `json:"addresses"`
		NotReadyAddresses []address `json:"notReadyAddresses"`
	} `json:"subsets"`
}

type address struct {
	TargetRef corev1.ObjectReference `json:"targetRef"`
}

// peers is what the Services of a pod show of their other pods.
type peers struct {
	// served says that the pod has a Service at all.
	served          bool
	ready, starting bool
}

// peersOf looks for the pods behind a pod's Services that are not among those which leave.
func (e *eviction) peersOf(ctx context.Context, p *corev1.Pod) (found peers, _ error) {
	var services []string
	err := each(ctx, e.API, inNamespace(p.Namespace, "services"), "", func(s *corev1.Service) bool {
		if len(s.Spec.Selector) > 0 && labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(p.Labels)) {
			services = append(services, s.Name)
		}
		return true
	})
	if err != nil {
		return found, ignoreDenied(err)
	}
	for _, service := range services {
		endpoints, err := get[subsets](ctx, e.API, inNamespace(p.Namespace, "endpoints", service), nil)
		if err != nil {
			return found, ignoreDenied(err)
		}
		found.served = true
		for _, subset := range endpoints.Subsets {
			for _, a := range subset.Addresses {
				found.ready = found.ready || !e.leaves[a.TargetRef.UID]
			}
			for _, a := range subset.NotReadyAddresses {
				found.starting = found.starting || !e.leaves[a.TargetRef.UID]
			}
		}
	}
	return found, nil
}

// ignoreDenied accepts that a cluster does not show Services or Endpoints.
func ignoreDenied(err error) error {
	if apierrors.IsForbidden(err) || apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
