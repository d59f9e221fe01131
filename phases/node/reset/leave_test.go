package reset

import (
	"context"
	"testing"

	"github.com/hactl/hactl/internal/node/nodefiles"
)

// The drain reads the server's address from the manifest, and a kubelet would start the server again.
func TestAPIServerLeavesWithItsManifestAndWithoutKubelet(t *testing.T) {
	n := newNode(t).controlPlane(externalServer)
	task, calls := n.task(n.host), 0
	task.Leave = func(ctx context.Context) error {
		calls++
		if !nodefiles.Any(ctx, n.host, "/etc/kubernetes/manifests/kube-apiserver.yaml") {
			t.Error("the manifest is gone")
		}
		status, err := n.host.Services().Status(ctx, unit)
		if err != nil || status.Active {
			t.Errorf("the kubelet is %s: %v", status.Detail, err)
		}
		return nil
	}
	_, err := run(t.Context(), task, Phase())
	if err != nil || calls != 1 {
		t.Errorf("the API server left %d times: %v", calls, err)
	}
}
