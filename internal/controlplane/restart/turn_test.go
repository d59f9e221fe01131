package restart_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/port/cri"
)

// A node that loses its turn during a Swap restarts nothing more, and leaves the Lease alone.
func TestSwapLosesTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		manifests := map[string][]byte{}
		for _, name := range []string{"kube-apiserver", "kube-scheduler"} {
			data, err := staticPod(name, "v2").YAML()
			n.check(err)
			manifests[name] = data
		}
		n.runtime.OnSandbox(func(cri.SandboxAction, cri.Sandbox) error { // and no new pod starts
			n.lease(membership.LeaseName, "cp-2")
			return nil
		})
		if err := n.restarter().Swap(t.Context(), manifests); !errors.Is(err, membership.ErrTurnLost) {
			t.Errorf("got %v", err)
		}
		if !(membership.Turn{API: n.api, Name: "cp-2"}).Held(t.Context()) {
			t.Error("cp-2 has lost its turn")
		}
		if !restart.Interrupted(t.Context(), n.host, "kube-apiserver") {
			t.Error("the same command cannot continue")
		}
	})
}
