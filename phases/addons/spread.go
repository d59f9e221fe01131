package addons

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/nodedns"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Spread is what SpreadPhase works from.
type Spread struct {
	API      kube.API
	NodeName string // of the node that has just joined
	// Limit is how long that node may take to be Ready, and the API server to
	// answer, before the replicas stay where they are; 20 s is plenty where
	// there is a pod network.
	Limit time.Duration

	// What took too long; "" while nothing did. The node has joined, so it
	// fails nothing.
	gaveUp string
}

// SpreadPhase moves one of CoreDNS's replicas away when all of them are on
// one node, which they are after an init: nothing else ever would, and the
// loss of that node would take the cluster's DNS with it.
//
// Nodes that join at the same time choose the same replica, so that never
// more than one is missing.
func SpreadPhase() workflow.Phase[Spread] {
	return workflow.Phase[Spread]{
		Name:    "spread-coredns",
		Title:   "spread CoreDNS over more than one node",
		Reads:   []string{"Pods of CoreDNS"},
		Writes:  []string{"one Pod of CoreDNS is recreated"},
		Hidden:  true,
		Observe: observeSpread,
		Apply:   applySpread,
	}
}

// errNotReady ends the wait for a node that has no pod network yet.
var errNotReady = errors.New("the node is not ready")

func observeSpread(ctx context.Context, s *Spread) (workflow.State, error) {
	if s.gaveUp != "" {
		return workflow.Done, nil
	}
	crowd, err := s.crowded(ctx)
	possible := len(crowd) > 1
	if err == nil && possible {
		// Without a pod network no replica runs anywhere yet.
		possible, err = s.networked(ctx)
	}
	if s.late(err, unanswered) {
		return workflow.Missing, nil
	}
	return workflow.DoneIf(!possible, err)
}

const (
	unready    = "all replicas of CoreDNS are on one node, and this one is not ready to take one"
	unanswered = "all replicas of CoreDNS may be on one node: the API server did not answer"
)

// late notes why the replicas stay where they are, if err is a limit.
func (s *Spread) late(err error, why string) bool {
	var limit *wait.TimeoutError
	if errors.As(err, &limit) && s.gaveUp == "" {
		s.gaveUp = why
	}
	return s.gaveUp != ""
}

// crowded are the replicas, if all of them are on one other node.
func (s *Spread) crowded(ctx context.Context) ([]corev1.Pod, error) {
	pods := &corev1.PodList{}
	err := s.retry(ctx, "the replicas of CoreDNS", func(ctx context.Context) error {
		return s.API.List(ctx, pods, metav1.NamespaceSystem, "k8s-app=kube-dns")
	})
	if err != nil {
		return nil, fmt.Errorf("list the replicas of CoreDNS: %w", err)
	}
	var list []corev1.Pod
	for _, p := range pods.Items {
		if p.DeletionTimestamp == nil && p.Labels[nodedns.Label] == "" {
			list = append(list, p)
		}
	}
	if len(list) == 0 || list[0].Spec.NodeName == s.NodeName {
		return nil, nil
	}
	for _, p := range list {
		if p.Spec.NodeName == "" || p.Spec.NodeName != list[0].Spec.NodeName {
			return nil, nil
		}
	}
	slices.SortFunc(list, func(a, b corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// networked says whether any control plane is Ready.
func (s *Spread) networked(ctx context.Context) (bool, error) {
	var nodes []corev1.Node
	err := s.retry(ctx, "the control planes", func(ctx context.Context) (err error) {
		nodes, err = roster.Nodes(ctx, s.API)
		return err
	})
	if err != nil {
		return false, fmt.Errorf("list the control planes: %w", err)
	}
	return slices.ContainsFunc(nodes, kube.NodeReady), nil
}

// retry makes a call of an API server that may be away for a moment: another
// control plane may join or end at the same time.
func (s *Spread) retry(ctx context.Context, name string, call func(context.Context) error) error {
	return kube.Retry(ctx, s.API, s.Limit, name, call)
}

func applySpread(ctx context.Context, s *Spread) error {
	err := s.spread(ctx)
	if s.late(err, unanswered) {
		workflow.Warn(ctx, s.gaveUp+"; spread them later: kubectl -n kube-system rollout restart deployment/coredns")
		return nil
	}
	return err
}

func (s *Spread) spread(ctx context.Context) error {
	if s.gaveUp != "" {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := wait.Condition{
		What: "this node is ready to run one of CoreDNS's replicas",
		Check: func(ctx context.Context) (bool, string, error) {
			n := s.node()
			if err := s.API.Get(ctx, n); err != nil {
				return false, err.Error(), nil
			}
			return kube.NodeReady(*n), errNotReady.Error(), nil
		},
	}
	c.Wake, _ = s.API.Watch(ctx, s.node()) // without, the wait asks now and then
	if err := wait.For(ctx, s.Limit, c); err != nil {
		s.late(err, unready)
		return err
	}
	crowd, err := s.crowded(ctx)
	if err != nil || len(crowd) < 2 {
		return err
	}
	replica := &crowd[len(crowd)-1]
	err = s.retry(ctx, "Pod "+replica.Namespace+"/"+replica.Name, func(ctx context.Context) error {
		return s.API.Delete(ctx, replica)
	})
	if apierrors.IsNotFound(err) {
		return nil // another node that joins was faster
	}
	return err
}

func (s *Spread) node() *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: s.NodeName}}
}
