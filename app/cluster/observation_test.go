package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

func TestOtherPortOfTheAPIServersIsRefused(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.file += "---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nlocalAPIEndpoint: {bindPort: 6444}\n"
		s.apply().exits(faults.CodeUsage, "has the port 6443, which cannot change", "bindPort: 6443").unchanged()
	})
}

// In a large cluster, both a further round of questions and the list of Nodes take long.
func TestStatusOfAHealthyClusterAsksEachHostOnce(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		since := len(s.Calls)
		s.diagnose().exits(0)
		equal(s, "questions for facts", len(s.Machines), s.callsWith("facts", since))
		equal(s, "lists of Nodes, for a file without labels", 0, s.callsWith("nodes", since))
	})
}

// Only the hosts of etcd can tell whether an earlier recovery is unfinished.
func TestRecoveryNeedsTheMarksOfTheMembersOnly(t *testing.T) {
	for host, code := range map[string]faults.Code{"cp-3": faults.CodeFailed, "worker-1": 0} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.powerOff("cp-1", "cp-2")
			s.failOn(host, "node facts "+state.UncheckedFile+" "+plan.RestoredFile, errors.New("the marks cannot be read"))
			if o := s.recoverWithout("cp-1", "cp-2").exits(code); code != 0 {
				o.exits(code, "the marks cannot be read").unchanged()
			}
		})
	}
}

func TestSlowEtcdHostSpeaksForItsMember(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		time.Sleep(time.Hour)
		s.Machines["etcd-3"].MemberSlow = true
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl etcd status") && !strings.Contains(line, m.Addresses[0]) {
				return errors.New("it has several addresses, and its member is not at the first")
			}
			return nil
		}
		in := s.input()
		in.Confirm = func(context.Context, *cluster.Result) error { return errOnlyPlanned }
		if _, err := cluster.Reboot(s.Context(), in, cluster.RebootOptions{BootedBefore: time.Now()}); !errors.Is(err, errOnlyPlanned) {
			s.Errorf("all members work, but the reboot is not offered: %v", err)
		}
	})
}

func TestStatusOfAPlanIsNewerThanACommandThatWasStillRunning(t *testing.T) {
	running(t, func(s *site) {
		const busyFor = 3 * time.Second
		began := time.Now()
		var lastStatus time.Duration
		s.Machines["worker-1"].Lie = func(f *nodeinfo.Facts) {
			if time.Since(began) < busyFor {
				f.Busy = "hactl node refresh"
			}
		}
		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl status") {
				lastStatus = time.Since(began)
			}
			return nil
		}
		s.reboot(cluster.RebootOptions{BootedBefore: began.Add(-48 * time.Hour)}).exits(0, "Nothing to do")
		equal(s, "the time of the last status", busyFor, lastStatus)
	})
}
