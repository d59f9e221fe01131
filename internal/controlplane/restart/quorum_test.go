package restart_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
)

// The leaders take seconds to end, and their successors burden the other control planes.
func TestEtcdStaysIfAnotherMemberFailsWhileTheLeadersEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			if a == cri.Remove && s.Pod == "kube-scheduler-cp-1" {
				n.check(n.etcd.Kill("cp-3"))
				time.Sleep(3 * time.Second)
			}
			return n.removed(a, s)
		})
		err := n.restarter().Restart(t.Context(), staticpods.Components()...)
		hasEnded := slices.ContainsFunc(n.events, func(e string) bool { return strings.HasPrefix(e, "etcd ends") })
		if hasEnded || codeOf(err) != faults.CodeUnsafe {
			t.Errorf("with two of three members, %q ended with: %v", n.events, err)
		}
		time.Sleep(10 * time.Second) // for the kubelet
	})
}
