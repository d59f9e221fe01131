package drain

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

const (
	daemonSet = "DaemonSet"
	// nodeCritical is the priority of agents such as kube-proxy, which serve only their own node.
	nodeCritical = "system-node-critical"
)

// judgeDaemons finds the DaemonSets that would be down with the node.
func (s *surveyor) judgeDaemons(ctx context.Context, f *finding) error {
	for _, p := range f.daemons {
		owner, _ := ownerOf(p)
		if s.owners[owner.Title()] == nil {
			c, err := readController(ctx, s.api, owner)
			if err != nil {
				return err
			}
			s.owners[owner.Title()] = &answer{controller: c}
		}
		c := s.owners[owner.Title()].controller
		if c == nil {
			continue
		}
		w := c.Workload
		w.Here, w.Ready = 1, max(w.Ready, 1)
		s.exceptions.grant(ctx, &w, p.Annotations)
		if w.Exposed() && p.Spec.PriorityClassName != nodeCritical {
			err := s.judgeLastDaemon(ctx, f.Node, c, &w)
			if err != nil {
				return err
			}
		}
		f.Daemons = append(f.Daemons, w)
	}
	return nil
}

func (s *surveyor) judgeLastDaemon(ctx context.Context, node string, c *controller, w *nodeinfo.Workload) error {
	w.Obstacle, w.Detail = nodeinfo.Stays, "it runs on no other node"
	var stuck *corev1.Pod
	err := c.eachPod(ctx, s.api, func(p *corev1.Pod) bool {
		switch {
		case p.Spec.NodeName == node:
		case ready(p) || time.Since(lastChange(p)) < startPatience:
			w.Obstacle, w.Detail = nodeinfo.Starting, "its other pods are not ready yet"
		default:
			stuck = p
		}
		return w.Obstacle != nodeinfo.Starting
	})
	if stuck != nil && w.Obstacle != nodeinfo.Starting {
		why, downNode := explainUnready(ctx, s.api, stuck)
		w.Obstacle = nodeinfo.Degraded
		w.Detail = fmt.Sprintf("only 1 of its %d pods is ready; %s", w.Desired, why)
		w.DownNode = downNode
	}
	return err
}

// awaitOtherDaemons waits for a second pod of each DaemonSet whose only ready pod is on the node.
func (a *awaiter) awaitOtherDaemons(ctx context.Context, d nodeinfo.Drain) error {
	for _, w := range d.Daemons {
		if w.Obstacle != nodeinfo.Starting {
			continue
		}
		err := a.await(ctx, w, nodeinfo.MayGoDown, func(ctx context.Context, c *controller) (int, string, error) {
			return progressOf(ctx, a.api, c, min(2, c.Desired), func(*corev1.Pod) bool { return true })
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// daemonProgress is progressOf for the pod that a DaemonSet has on one node.
func daemonProgress(ctx context.Context, api kube.API, c *controller, node string, counts func(*corev1.Pod) bool) (int, string, error) {
	pods, err := podsOn(ctx, api, node)
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool {
		owner, _ := ownerOf(&p)
		return owner.Title() != c.Title()
	})
	switch {
	case slices.ContainsFunc(pods, func(p corev1.Pod) bool { return ready(&p) && counts(&p) }):
		return 1, "", nil
	case len(pods) > 0:
		return 0, "on " + node + ", " + whyNotReady(&pods[0]), nil
	case c.scheduled < c.Desired:
		return 0, "it has no pod on " + node, err
	}
	return 0, "", err // it no longer wants the node
}
