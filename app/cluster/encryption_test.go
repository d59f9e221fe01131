package cluster_test

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

func (s *site) encryption(action cluster.EncryptionAction) outcome {
	return s.saw(cluster.ChangeEncryption(s.Context(), s.input(), cluster.EncryptionChange{Action: action}))
}

func TestApplyFollowsProfileAndEncryption(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("HighAvailability", "profile: hardened")
		s.failOn("cp-3", "encryption", errors.New("power cut"))
		s.apply().exits(faults.CodeFailed, "power cut").ran("cp-1: apply", "worker-1: node refresh", "cp-1: encryption enable")
		s.Before = nil
		s.apply().exits(0).ran("cp-3: encryption enable --continue")
		equal(t, "rotation", nil, s.Rotation())
		s.apply().exits(0, "Nothing to do.")

		s.edit("profile: hardened", "profile: default")
		s.apply().exits(0).neverRan("encryption")
		s.set("HighAvailability", "secretsEncryption: false")
		s.apply().exits(0).ran("cp-1: encryption disable")
		s.encryption(cluster.EnableEncryption).exits(0, "set secretsEncryption: true")
	})
}

// While only some nodes have the profile, API servers refuse the certificates of some kubelets.
func TestProfileReachesAllNodesPastTheChecks(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("HighAvailability", "profile: hardened")
		s.failOn("cp-2", "node refresh", errors.New("power cut"))
		s.apply().exits(faults.CodeFailed, "power cut")
		s.Before = nil
		s.apply().exits(0, "API servers reach kubelets").ran("cp-2: node refresh", "worker-1: node refresh")
		s.edit("profile: hardened", "profile: default")
		s.apply().exits(0, "API servers reach kubelets")
	})
}

func TestRotateEncryptionKey(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-2"].Off = true
		s.encryption(cluster.RotateEncryption).exits(faults.CodeUnsafe, "cp-2").unchanged()
		status, err := cluster.EncryptionStatus(s.Context(), s.input())
		if err != nil || len(status.ControlPlanes) != 2 || status.Code() != faults.CodeFailed {
			t.Errorf("status without cp-2: %+v, %v", status, err)
		}

		s.Machines["cp-2"].Off = false
		s.failOn("cp-2", "encryption", errors.New("disk full"))
		s.encryption(cluster.RotateEncryption).exits(faults.CodeFailed, "disk full").neverRan("cp-3")
		s.apply().exits(faults.CodeFailed, "is unfinished").unchanged()
		s.Before, s.Machines["worker-1"].Off = nil, true
		s.encryption(cluster.RotateEncryption).exits(0, "Done.")
		equal(t, "rotation", nil, s.Rotation())
	})
}
