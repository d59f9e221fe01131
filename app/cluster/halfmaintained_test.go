package cluster_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestApplyNamesANodeThatMaintenanceHasLeftOut(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Nodes["worker-1"].Drained = true
		s.apply().exits(0, "worker-1 is still drained", "node resume").unchanged()
		s.Machines["worker-1"].ResumePending = true
		s.apply().exits(0, "worker-1 has not been resumed", "hactl cluster reboot --if-needed").unchanged()
	})
}

func TestInterruptedUpdateIsRolledBackIfTheFileNamesNoVersion(t *testing.T) {
	for example, want := range map[string]string{
		"stacked": "cp-1: hactl node update --rollback",
		"single":  "cp-1: hactl node update --rollback --skip-drain", // its pods have nowhere to go
	} {
		simulate(t, example, func(s *site) {
			s.apply().exits(0)
			s.Machines["cp-1"].Disk[nodeinfo.UpdateFile] = "{}"
			s.apply().exits(0)
			equal(s, "changes", []string{want}, s.Changes)
		})
	}
}

// The check needs the API, which comes back only with the node.
func TestDrainCheckDoesNotKeepTheOnlyControlPlaneFromResuming(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.set("Hosts", "drainChecks: [{name: store, check: store-status}]")
		s.apply().exits(0)
		m := s.Machines["cp-1"]
		m.ResumePending, m.Rebooted, m.MemberDown = true, true, true
		var order []string
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl node resume") {
				m.MemberDown, order = false, append(order, "resume")
			}
			return nil
		}
		s.DrainCheck = func(string, string) (string, int) {
			order = append(order, "check")
			return "", 0
		}
		s.reboot(cluster.RebootOptions{}).exits(0)
		equal(s, "order", []string{"resume", "check"}, slices.Compact(order))
	})
}

func TestWorkerThatIsNotReadyMissesARolloutButNoRenewedCA(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].Broken = true
		s.setMaxPods(200)
		s.apply().exits(1, "worker-1 is left alone").neverRan("worker-1")
		s.saw(cluster.Renew(s.Context(), s.input(), "ca")).lacks("left alone").ran("worker-1: certs renew ca")
	})
}

func TestApplyRemovesTheMarkOfARecoveryThatHasEnded(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		var mark string
		s.After = func(string) { mark = cmp.Or(s.Machines["cp-3"].Disk[history.RecoveryFile], mark) }
		s.goBackTo(from).exits(0)
		equal(s, "the recovery had a mark", true, mark != "")
		s.Machines["cp-3"].Disk[history.RecoveryFile] = mark
		s.apply().exits(0)
		equal(s, "the mark", "", s.Machines["cp-3"].Disk[history.RecoveryFile])
	})
}

// The check may be unable to pass while that node is out.
func TestChangeWithoutADrainRunsNoDrainCheckForADrainedNode(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "drainChecks: [{name: store, check: store-status}]")
		s.apply().exits(0)
		s.Nodes["worker-1"].Drained = true
		s.DrainCheck = func(string, string) (string, int) { return "a copy is missing", 1 }
		s.setMaxPods(200)
		s.apply().exits(0).ran("worker-1: node refresh")
	})
}
