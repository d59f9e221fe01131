package restart

import (
	"context"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// heartbeatPause is shorter than that of a kubelet with fast failover.
const heartbeatPause = 4 * time.Second

// sendHeartbeats renews the Lease of this Node until stop is called. The kubelet reports only to its own API
// server, so with a short grace period, a slow restart would take the node's pods out of their Services.
func (r *Restarter) sendHeartbeats(ctx context.Context, api kube.API) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	sending.Go(func() {
		pause := time.NewTicker(heartbeatPause)
		defer pause.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-pause.C:
				r.renewShortLease(ctx, api)
			}
		}
	})
	return func() {
		cancel()
		sending.Wait()
	}
}

// renewShortLease leaves a Lease alone that has the default duration, or that the kubelet still renews.
func (r *Restarter) renewShortLease(ctx context.Context, api kube.API) {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: r.Name}}
	if api.Get(ctx, lease) != nil || lease.Spec.LeaseDurationSeconds == nil || lease.Spec.RenewTime == nil {
		return
	}
	isShort := *lease.Spec.LeaseDurationSeconds < failover.DefaultLeaseSeconds
	isLate := r.now().Sub(lease.Spec.RenewTime.Time) > time.Duration(*lease.Spec.LeaseDurationSeconds)*time.Second/3
	if isShort && isLate {
		lease.Spec.RenewTime = new(metav1.NewMicroTime(r.now()))
		_ = api.Update(ctx, lease) // the next heartbeat tries again
	}
}
