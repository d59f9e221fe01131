package rotation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// Server is the API server of a control plane.
type Server struct {
	Node, URL string
	// Pod is its mirror pod, which can lag behind the manifest.
	Pod *corev1.Pod
}

// Servers returns the API servers of all control planes, sorted by node. It waits up to
// Limit for mirror pods that a kubelet has yet to publish.
func (s Store) Servers(ctx context.Context) (list []Server, err error) {
	nodes, err := s.controlPlanes(ctx)
	if err != nil {
		return nil, err
	}
	err = wait.For(ctx, s.Limit, wait.Condition{
		What: "each control plane has published its API server",
		Check: func(ctx context.Context) (bool, string, error) {
			pods, err := roster.Pods(ctx, s.API, roster.APIServer)
			if kube.Temporary(err) {
				return false, err.Error(), nil
			}
			list = nil
			for _, n := range nodes {
				i := slices.IndexFunc(pods, func(p corev1.Pod) bool { return p.Spec.NodeName == n.Name && roster.ServerURL(&p) != "" })
				if i < 0 {
					return false, n.Name + " has not", err
				}
				list = append(list, Server{Node: n.Name, URL: roster.ServerURL(&pods[i]), Pod: &pods[i]})
			}
			return true, "", err
		},
	})
	return list, err
}

// CheckReady returns a fault that names the control planes whose API servers are not ready.
func CheckReady(ctx context.Context, servers []Server, dial func(url string) kube.API) error {
	var names []string
	var causes []error
	for _, s := range servers {
		if err := kube.Confirm(ctx, dial(s.URL)).Err; err != nil {
			names, causes = append(names, s.Node), append(causes, fmt.Errorf("%s: %w", s.Node, err))
		}
	}
	if len(names) == 0 || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return faults.CodeUnsafe.Fault("keys change only while all control planes work, and these do not: "+strings.Join(names, ", "),
		errors.Join(causes...)).With(
		faults.Say("start them, then run the same command again"),
		faults.RemoveLost("or remove one that is lost", names[0]))
}
