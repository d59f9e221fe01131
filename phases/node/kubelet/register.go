package kubelet

import (
	"context"
	"fmt"
	"time"

	"github.com/hactl/hactl/config"
)

// patientAge is the age from which a kubelet that has not reached its API server is slower than a new one. It doubles
// its pauses, both between its tries to register the node and between those to list its pods, the latter up to 30 s
// (k8s.io/kubernetes v1.37, pkg/kubelet/kubelet_node_status.go; client-go, tools/cache/reflector.go).
const patientAge = 3100 * time.Millisecond

// RestartForRegistration restarts the kubelet if its next tries to reach the
// API are far away, and says whether it did. Pods keep running. A kubelet that
// this run has not started is taken for an old one, which tries rarely.
func (t *Task) RestartForRegistration(ctx context.Context) (bool, error) {
	return t.registerNow(ctx, t.started)
}

// registerNow is RestartForRegistration of a kubelet that was started then; zero
// means that the time is not known.
func (t *Task) registerNow(ctx context.Context, started time.Time) (bool, error) {
	if !started.IsZero() && time.Since(started) < patientAge {
		return false, nil
	}
	if err := t.Host.Services().Restart(ctx, config.KubeletUnit); err != nil {
		return false, fmt.Errorf("restart the kubelet: %w", err)
	}
	t.started = time.Now()
	return true, nil
}
