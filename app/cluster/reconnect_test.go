package cluster_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// recoverPlan returns what a recovery shows before it asks.
func (s *site) recoverPlan(from cluster.Snapshot) (seen outcome) {
	in := s.input()
	in.Confirm = func(_ context.Context, r *cluster.Result) error {
		seen = s.saw(r, nil)
		return errOnlyPlanned
	}
	if r, err := cluster.Recover(s.Context(), in, from); !errors.Is(err, errOnlyPlanned) {
		return s.saw(r, err)
	}
	return seen
}

// giveUpFirst lets the first of three members be restored by hand, and names it as lost.
func (s *site) giveUpFirst() { s.choose(s.split("cp-", splitCases["FirstOfThree"]), "cp-1") }

// withholdHactl makes the upload of hactl to a host take for ever.
func (s *site) withholdHactl(name string) {
	m := s.Machines[name]
	m.Disk[nodeinfo.InstallPath] = "the previous release"
	m.Hinder = func(exchange string) error {
		if strings.HasPrefix(exchange, "put "+state.ProgramsDir) {
			return clustertest.ErrStall
		}
		return nil
	}
}

func TestKeptNodesAreReconnected(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.giveUpFirst()
		s.recover(cluster.Snapshot{}).exits(0, "restart the controllers outside kube-system")
		for _, name := range []string{"cp-2", "cp-3", "worker-1"} {
			s.ran("cp-1: node stop", name+": systemctl restart kubelet", name+": restart-system-pods")
		}
		s.neverRan("cp-1: systemctl")
	})
	simulate(t, "external-etcd", func(s *site) {
		s.choose(s.split("etcd-", splitCases["FirstOfThree"]), "etcd-1")
		s.recover(cluster.Snapshot{}).exits(0).ran("etcd-1: node stop", "cp-1: node stop", "cp-1: node resume", "cp-2: node stop", "cp-3: restart-system-pods")
	})
}

func TestLostQuorumRestartsNoWorker(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.recoverOnThird()
		s.neverRan("worker-1")
		s.neverRan("snapshot save")
	})
}

func TestWorkerWithoutHactlIsReconnected(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.giveUpFirst()
		s.withholdHactl("worker-1")
		s.recover(cluster.Snapshot{}).exits(0, "worker-1 lacks this version of hactl").
			ran("worker-1: systemctl restart kubelet", "worker-1: restart-system-pods")
		s.neverRan("worker-1: hactl")
	})
}

func TestWorkerThatCannotStoreHactlIsReconnected(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.giveUpFirst()
		s.withholdHactl("worker-1")
		s.Machines["worker-1"].Hinder = func(exchange string) error {
			if strings.Contains(exchange, "echo kept") || strings.HasPrefix(exchange, "put "+state.ProgramsDir) {
				return errors.New("read-only file system")
			}
			return nil
		}
		s.recover(cluster.Snapshot{}).exits(0, "worker-1 lacks this version of hactl").ran("worker-1: systemctl restart kubelet")
	})
}

func TestWorkerWithoutHactlMustBeTheFilesNode(t *testing.T) {
	for name, change := range map[string]func(*site, *clustertest.Machine){
		"OtherName": func(_ *site, m *clustertest.Machine) { m.NodeName = "another" },
		"OtherCA": func(s *site, m *clustertest.Machine) {
			m.Disk["/etc/kubernetes/pki/ca.crt"] = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: someCertificate(s)}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.giveUpFirst()
				s.withholdHactl("worker-1")
				change(s, s.Machines["worker-1"])
				s.recover(cluster.Snapshot{}).exits(1, "worker-1 is left alone").neverRan("worker-1")
			})
		})
	}
}

func TestMissedNodeFailsTheRunButNotTheRecovery(t *testing.T) {
	const mend = "to reconnect it: hactl cluster ssh worker-1 -- 'systemctl restart kubelet && crictl ps"
	for _, failing := range []string{"renumber-pods", "systemctl restart kubelet", "restart-system-pods", "hactl node facts"} {
		t.Run(failing, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.addWorkers(2)
				s.giveUpFirst()
				s.Before = func(m *clustertest.Machine, line string) error {
					if m.Hostname == "worker-1" && (strings.HasPrefix(line, failing) || slices.Contains(strings.Fields(line), failing)) {
						return errors.New("it fails")
					}
					return nil
				}
				s.recover(cluster.Snapshot{}).exits(1, "worker-1 is not reconnected", mend).lacks("Done.").ran("worker-2: restart-system-pods", "cp-1: join")
				equal(s, "worker-1 is checked", false, strings.Contains(s.Checked[len(s.Checked)-1], "worker-1"))
				s.Before = nil
				s.diagnose().lacks("is not finished")
			})
		})
	}
}

func TestFailedRunNamesTheMissedNodes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.giveUpFirst()
		s.Before = func(m *clustertest.Machine, line string) error {
			if m.Hostname == "cp-3" && line == "systemctl restart kubelet" || strings.HasPrefix(line, "hactl check") {
				return errors.New("it fails")
			}
			return nil
		}
		s.recover(cluster.Snapshot{}).exits(1, "cp-3 is not reconnected", `hactl cluster ssh cp-3 -- 'systemctl restart kubelet && crictl ps -q --name`).
			neverRan("cp-3: restart-system-pods")
	})
}

func TestSilentAndUnlistedWorkersGetAWarning(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.giveUpFirst()
		s.Machines["worker-2"].Off = true
		s.edit("- {name: worker-1, address: 10.0.0.21}\n", "")
		s.recover(cluster.Snapshot{}).exits(0, "worker-2 does not answer, and may remember other data", "hactl cluster ssh worker-2 -- 'systemctl restart kubelet",
			"not in the file, and so not reconnected: worker-1; to reconnect it")
		s.diagnose().lacks("is not finished")
	})
}

// Without the API, a kubelet would not start again what was stopped.
func TestNoNodeIsRestartedBehindADeadEndpoint(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.choose(s.split("etcd-", splitCases["FirstOfThree"]), "etcd-1")
		s.Machines["lb-1"].Off, s.Machines["lb-2"].Off = true, true
		s.recover(cluster.Snapshot{}).exits(1, "worker-1 is not reconnected", "first bring the endpoint back").neverRan("worker-1")
	})
}

func TestHostOfTheEndpointsNameJoinsThroughAnother(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("10.0.0.100:16443", "api.example.com:6443")
		s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}\n", "")
		s.Names["api.example.com"] = "10.0.0.11"
		s.giveUpFirst()
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl join") && strings.Contains(m.Disk[spec.DiscoveryFile], "api.example.com") && !s.Leads(s.Endpoint()) {
				return errors.New("the endpoint does not answer")
			}
			return nil
		}
		s.recoverPlan(cluster.Snapshot{}).exits(0, "the endpoint is down until cp-1")
		s.recover(cluster.Snapshot{}).exits(0).ran("cp-1: join", "worker-1: systemctl restart kubelet")
	})
}

// goBackBeforeWorker creates a cluster, and returns a snapshot that lacks worker-2.
func (s *site) goBackBeforeWorker() cluster.Snapshot {
	s.apply().exits(0)
	s.Data = "monday"
	from := withPassphrase(s.writeLocal("monday", s.Snapshot(passphrase+"\n")), passphrase)
	s.add("worker-2", "worker")
	s.set("Hosts", "roles: {worker: {labels: {tier: gold}, taints: [{key: reserved, effect: NoSchedule}]}}")
	s.apply().exits(0)
	s.in.AllowDataLoss = true
	return from
}

func TestNewerNodeGetsItsRangeAndItsLabels(t *testing.T) {
	for example := range memberPrefixes {
		simulate(t, example, func(s *site) {
			from := s.goBackBeforeWorker()
			time.Sleep(time.Hour)
			s.recover(from).exits(0).neverRan("nodes worker-1")
			node := s.Nodes["worker-2"]
			equal(s, "its memories", clustertest.Memories{}, s.Machines["worker-2"].Remembers)
			equal(s, "its label", "gold", node.Labels["tier"])
			equal(s, "its taints", []corev1.Taint{{Key: "reserved", Effect: corev1.TaintEffectNoSchedule}}, node.Taints)
			equal(s, "it is checked", true, strings.Contains(s.Checked[len(s.Checked)-1], "worker-2"))
		})
	}
}

func TestNewerNodeThatDoesNotRegisterIsMissed(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.goBackBeforeWorker()
		s.Machines["worker-2"].Broken = true
		s.recover(from).exits(1, "worker-2 is not reconnected", "has not registered", "hactl cluster repair")
	})
}

func someCertificate(t testing.TB) []byte {
	public, private, err := ed25519.GenerateKey(nil)
	noError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	noError(t, err)
	return certificate
}
