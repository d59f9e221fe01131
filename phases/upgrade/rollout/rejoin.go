package rollout

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
)

// Joined notes that a node which has just joined has the cluster's configuration. That is needed
// only if the latest change lists an earlier node of the same name.
func Joined(ctx context.Context, api kube.API, limit time.Duration, node string) error {
	r, err := Read(ctx, api, limit)
	if err != nil || !slices.Contains(r.Nodes, node) {
		return err
	}
	record, n := object(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}}
	err = kube.Retry(ctx, api, limit, kube.Title(n), func(ctx context.Context) error {
		if err := api.Get(ctx, record); err != nil {
			return err
		}
		return api.Get(ctx, n)
	})
	changed := record.CreationTimestamp.Time
	for _, f := range record.ManagedFields {
		if f.Time != nil {
			changed = later(changed, f.Time.Time)
		}
	}
	if err != nil || !n.CreationTimestamp.After(changed) { // a repeated join changes no files
		return err
	}
	return (&Task{API: api, Limit: limit, Node: node}).annotate(ctx, r.Current())
}
