package cluster_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestReinstalledNodeKeepsItsLabels(t *testing.T) {
	for _, byApply := range []bool{false, true} {
		damageable(t, func(s *site) {
			taints := []corev1.Taint{{Key: "quarantine", Effect: corev1.TaintEffectNoExecute}}
			n := s.Nodes["worker-1"]
			n.Labels, n.Taints, n.Cordoned = map[string]string{"rack": "4"}, taints, true
			s.wipe("worker-1")
			if byApply {
				s.in.Lost = []string{"worker-1"}
				s.apply().exits(0)
			} else {
				s.saw(cluster.Repair(s.Context(), s.input(), false)).exits(0)
			}
			n = s.Nodes["worker-1"]
			equal(t, "taints", taints, n.Taints)
			equal(t, "label", "4", n.Labels["rack"])
			equal(t, "cordon", true, n.Cordoned)
		})
	}
}

func TestRuntimesAreRebuiltInTurn(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.apply().exits(0)
		for _, name := range []string{"worker-1", "worker-2"} {
			s.Machines[name].Damage = []nodeinfo.Damage{{
				Kind: nodeinfo.KindRuntimeData, Thing: "the database", Condition: nodeinfo.Corrupt, Remedies: []nodeinfo.Remedy{nodeinfo.Rebuild},
			}}
		}
		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.Contains(line, "--await-pods") {
				return faults.CodeTimeout.Fault("its pods are not back", nil)
			}
			return nil
		}
		s.saw(cluster.Repair(s.Context(), s.input(), false)).exits(4, "its pods are not back")
		s.neverRan("node repair")
	})
}

func TestDamageThatShowsDuringTheCheckIsMended(t *testing.T) {
	damageable(t, func(s *site) {
		var once sync.Once
		s.Before = func(_ *clustertest.Machine, line string) (err error) {
			if strings.Contains(line, "check start") {
				once.Do(func() {
					s.damage("worker-1", lostFile("/etc/unit", nodeinfo.Write))
					err = faults.CodeFailed.Fault("no pod starts", nil)
				})
			}
			return err
		}
		s.repair().exits(0, "fixed: worker-1")
	})
}

// A kubelet reports every ten seconds, so a Node can turn NotReady after its damage has been mended.
func TestRepairWaitsForANodeThatReportsItsDamageLate(t *testing.T) {
	for name, c := range map[string]struct {
		notReadyFor time.Duration
		code        faults.Code
		says        string
	}{
		"Recovers": {10 * time.Second, 0, "Repaired."},
		"Stays":    {time.Hour, faults.CodeFailed, "worker-1: the node is not ready"},
	} {
		t.Run(name, func(t *testing.T) {
			damageable(t, func(s *site) {
				s.damage("worker-1", lostFile("/etc/cni/net.d/10-hactl-flannel.conflist", nodeinfo.Start))
				worker := s.Machines["worker-1"]
				var checked time.Time
				s.Before = func(_ *clustertest.Machine, line string) error {
					if strings.Contains(line, "check finish") {
						checked = time.Now()
					}
					worker.Broken = !checked.IsZero() && time.Since(checked) < c.notReadyFor
					return nil
				}
				s.repair().exits(c.code, c.says)
				equal(s, "the Node is Ready in the end", c.code == 0, !checked.IsZero() && !worker.Broken)
			})
		})
	}
}

func TestRepairIsNotDoneWithoutAStatusAfterTheCheck(t *testing.T) {
	for name, c := range map[string]struct {
		afterCheck func(s *site, line string) error
	}{
		"QuorumLost": {func(s *site, line string) error {
			if strings.HasPrefix(line, "hactl status") {
				s.Machines["cp-2"].MemberDown, s.Machines["cp-3"].MemberDown = true, true
			}
			return nil
		}},
		"StatusFails": {func(s *site, line string) error {
			s.Machines["worker-1"].Broken = true
			if strings.HasPrefix(line, "hactl status") {
				return errors.New("signal: killed")
			}
			return nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			damageable(t, func(s *site) {
				s.damage("worker-1", lostFile("/etc/cni/net.d/10-hactl-flannel.conflist", nodeinfo.Start))
				checked := false
				s.Before = func(_ *clustertest.Machine, line string) error {
					if checked = checked || strings.Contains(line, "check finish"); checked {
						return c.afterCheck(s, line)
					}
					return nil
				}
				seen := s.repair()
				s.Before = nil
				s.diagnose().exits(faults.CodeFailed)
				seen.exits(faults.CodeFailed).lacks("Repaired.")
			})
		})
	}
}

func TestAdviceOfTheCheckForANodeOutsideTheFile(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.file = withoutLine(s.file, "name: worker-1")
		s.powerOff("worker-1")
		s.repair().exits(faults.CodeFailed, "log in to worker-1").lacks("hactl cluster ssh worker-1")
	})
}
