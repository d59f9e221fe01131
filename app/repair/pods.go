package repair

import (
	"context"
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// podsLimit is how long the pods of a rebuilt runtime may take to pull their images and get ready.
const podsLimit = 5 * time.Minute

// containerStates returns those that this node's kubelet has last reported, by pod and container.
func (s *session) containerStates(ctx context.Context) (map[string]corev1.ContainerStatus, error) {
	api, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	data, err := api.Raw(ctx, "/api/v1/pods?fieldSelector="+url.QueryEscape("spec.nodeName="+s.task.Name))
	if err != nil {
		return nil, err
	}
	var pods corev1.PodList
	err = json.Unmarshal(data, &pods)
	states := map[string]corev1.ContainerStatus{}
	for _, p := range pods.Items {
		for _, c := range p.Status.ContainerStatuses {
			if p.DeletionTimestamp == nil && p.Spec.RestartPolicy == corev1.RestartPolicyAlways {
				states[p.Namespace+"/"+p.Name+"/"+c.Name] = c
			}
		}
	}
	return states, err
}

// awaitContainers waits until each container that was ready has a ready successor, or is no longer wanted here.
func (s *session) awaitContainers(ctx context.Context, before map[string]corev1.ContainerStatus) error {
	return wait.For(workflow.Reporting(ctx, "wait", s.notify, s.m.Now), podsLimit, wait.Condition{
		What: "the pods of this node are back", Remote: true,
		Check: func(ctx context.Context) (bool, string, error) {
			now, err := s.containerStates(ctx)
			if err != nil {
				return false, textfile.Foreign(err.Error()), nil
			}
			for _, name := range slices.Sorted(maps.Keys(now)) {
				if before[name].Ready && (!now[name].Ready || now[name].ContainerID == before[name].ContainerID) {
					return false, name + " is not ready", nil
				}
			}
			return true, "", nil
		},
	})
}
