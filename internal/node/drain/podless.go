package drain

import (
	"context"
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// podCounts is what a Deployment, a StatefulSet or a DaemonSet says of its pods.
type podCounts struct {
	Metadata struct {
		Namespace         string       `json:"namespace"`
		Name              string       `json:"name"`
		CreationTimestamp metav1.Time  `json:"creationTimestamp"`
		DeletionTimestamp *metav1.Time `json:"deletionTimestamp"`
	} `json:"metadata"`
	Spec struct {
		Replicas int `json:"replicas"`
	} `json:"spec"`
	Status struct {
		Replicas               int                          `json:"replicas"`
		DesiredNumberScheduled int                          `json:"desiredNumberScheduled"`
		CurrentNumberScheduled int                          `json:"currentNumberScheduled"`
		Conditions             []appsv1.DeploymentCondition `json:"conditions"`
	} `json:"status"`
}

// addPodless finds the workloads that no pod tells of, because a quota, Pod Security or a webhook refuses them all.
func (c *census) addPodless(ctx context.Context, api kube.API) error {
	for _, kind := range []string{"Deployment", statefulSet, daemonSet} {
		err := each(ctx, api, "/apis/apps/v1/"+strings.ToLower(kind)+"s", "", func(o *podCounts) bool {
			title := nodeinfo.Workload{Kind: kind, Namespace: o.Metadata.Namespace, Name: o.Metadata.Name}.Title()
			if why := o.whyPodless(c.now); why != "" && c.stuck[title] == "" {
				c.stuck[title] = why
			}
			return true
		})
		if ignoreDenied(err) != nil {
			return err
		}
	}
	return nil
}

// whyPodless returns "" unless the workload wants pods and has none. A refusal counts at once, but only a Deployment
// reports that.
func (o *podCounts) whyPodless(now time.Time) string {
	wantsPods := o.Spec.Replicas+o.Status.DesiredNumberScheduled > 0 && o.Metadata.DeletionTimestamp == nil
	if !wantsPods || o.Status.Replicas+o.Status.CurrentNumberScheduled > 0 {
		return ""
	}
	for _, c := range o.Status.Conditions {
		if c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue {
			return fmt.Sprintf("its pods are refused: %.200s", c.Message)
		}
	}
	if now.Sub(o.Metadata.CreationTimestamp.Time) < startingTime {
		return ""
	}
	return "no pod has been created; see its events"
}
