package cluster_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// maintenancePlan returns what a command shows before it asks.
func (s *site) maintenancePlan(run func(cluster.Input) (*cluster.Result, error)) (seen outcome) {
	in := s.input()
	in.Confirm = func(_ context.Context, r *cluster.Result) error {
		seen = s.saw(r, nil)
		return errOnlyPlanned
	}
	if r, err := run(in); !errors.Is(err, errOnlyPlanned) {
		return s.saw(r, err)
	}
	return seen
}

func (s *site) expireAllPlanes() {
	for _, name := range planes {
		s.Machines[name].Expired = true
	}
}

func TestMaintenanceThatNeedsTheAPIRefusesWithoutIt(t *testing.T) {
	for name, run := range map[string]func(*site) outcome{
		"Reboot": (*site).rebootAll,
		"Adopt":  func(s *site) outcome { return s.diff(cluster.DiffOptions{Adopt: true}) },
		"Drop":   func(s *site) outcome { return s.diff(cluster.DiffOptions{Drop: true}) },
		"MovedWorker": func(s *site) outcome {
			s.renumber("worker-1")
			return s.apply()
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				s.editByHand("cp-2")
				s.expireAllPlanes()
				run(s).exits(faults.CodeUnsafe, "no control plane can reach the cluster's API").unchanged()
			})
		})
	}
}

func TestAdoptedChangesAreDroppedOnlyWithAll(t *testing.T) {
	for all, want := range map[bool]string{false: "diff --drop -- ", true: "diff --drop --all -- "} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.editByHand("cp-2")
			s.diff(cluster.DiffOptions{Drop: true, All: all}).exits(0).ran("cp-2: " + want)
		})
	}
}

// Without the ID, nothing tells whether the host has rebooted.
func TestControlPlaneWithoutABootIDIsNotRebooted(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-2"].Lie = func(f *nodeinfo.Facts) { f.BootID = "" }
		s.rebootAll().exits(faults.CodeUnsafe, "cp-2: it reports no valid boot ID").unchanged()
	})
}

func TestRebootRunsTheOperatorsCommandOnEachHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		want := map[string]string{}
		for name, m := range s.Machines {
			want[name] = name + ": node reboot --boot-id " + m.BootID + " --run apt-get -y upgrade"
		}
		s.reboot(cluster.RebootOptions{BootedBefore: time.Now(), Run: "apt-get -y upgrade"}).exits(0).
			ran(want["cp-1"], want["cp-2"], want["cp-3"], want["worker-1"])
	})
}

func TestResetWarnsOfAttachedVolumes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		reset := func(in cluster.Input) (*cluster.Result, error) { return cluster.Reset(s.Context(), in) }
		s.apply().exits(0)
		s.maintenancePlan(reset).exits(0).lacks("volumes")
		s.Nodes["worker-1"].Volumes = 2
		s.maintenancePlan(reset).exits(0, "worker-1 have volumes attached", "first delete the pods that use them")
	})
}

func TestResetOfAllControlPlanesRemovesNoMember(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.reset().exits(0)
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.ran(name + ": reset --force --skip-phases=remove-etcd-member")
		}
	})
}

func TestResetLeavesTheQuorumToAControlPlaneOutsideTheFile(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.file = withoutLine(s.file, "name: cp-3,")
		s.reset().exits(0).neverRan("--skip-phases")
		equal(s, "the members", []string{"cp-3"}, slices.Sorted(maps.Keys(s.Members)))
	})
}

func TestResetLeavesAHostThatNeverJoined(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.add("worker-2", "worker")
		s.reset().exits(0).neverRan("worker-2")
	})
}

func TestPlanOfARotationSaysWhatTheOperatorMustKnow(t *testing.T) {
	const final, unlisted = "are refused for good", "stops in each stage for nodes that the file does not list: worker-1"
	simulate(t, "stacked", func(s *site) {
		planOf := func(o certs.RotateInput) outcome {
			return s.maintenancePlan(func(in cluster.Input) (*cluster.Result, error) { return cluster.RotateCA(s.Context(), in, o) })
		}
		s.apply().exits(0)
		planOf(allKeys).exits(0).lacks(final, unlisted)
		s.rotateCA(allKeys).exits(0)
		planOf(certs.RotateInput{Finish: true}).exits(0, final)
		s.file = withoutLine(s.file, "name: worker-1,")
		planOf(certs.RotateInput{Finish: true}).exits(0, unlisted)
	})
}

func TestRepairOfObjectsFollowsTheFile(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("ClusterConfiguration", "dns: {disabled: true}")
		s.set("Hosts", "software: {flannel: v0.28.9}")
		s.apply().exits(0)
		s.Damage = []nodeinfo.Damage{lostObject("DaemonSet kube-system/kube-proxy", "kube-proxy")}
		s.repairWith(s.input(), true).exits(faults.CodeFailed, "--without coredns", "--software flannel=v0.28.9")
		s.repair().exits(0).neverRan("cp-2")
	})
}

func TestRepairNamesHostsThatAreNotInService(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.add("worker-2", "worker")
		s.repair().exits(faults.CodeFailed, "worker-2 is not in service", "hactl cluster apply").lacks("--lost").unchanged()
		s.wipe("cp-3")
		delete(s.Nodes, "cp-3") // etcd still lists it
		s.repair().exits(faults.CodeFailed, "if it was reinstalled: hactl cluster apply --lost cp-3").unchanged()
	})
}

func TestRouterIDThatAHostReports(t *testing.T) {
	for reason, c := range map[string]struct {
		lb   nodeinfo.LoadBalancer
		want int
	}{
		"its own":                          {nodeinfo.LoadBalancer{VirtualIP: "10.0.0.100", RouterID: 77}, 77},
		"an earlier hactl has used 51":     {nodeinfo.LoadBalancer{VirtualIP: "10.0.0.100"}, 51},
		"no address, so no VRRP":           {nodeinfo.LoadBalancer{Installed: true}, 0},
		"VRRP has one byte for the router": {nodeinfo.LoadBalancer{VirtualIP: "10.0.0.100", RouterID: 256}, 0},
	} {
		equal(t, reason, c.want, plan.RouterIDOf(c.lb))
	}
}

func TestRepairKeepsTheRouterIDInUse(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		unnamed := s.file
		s.edit("{virtualIP:", "{routerID: 77, virtualIP:")
		s.apply().exits(0)
		s.file = unnamed
		s.damage("cp-2", lostFile("/etc/keepalived/keepalived.conf", nodeinfo.Write))
		var given string
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl node repair") {
				given = m.Received[len(m.Received)-1]
			}
			return nil
		}
		s.repair().exits(0).ran("cp-2: node repair")
		equal(s, "the repair gets the ID", true, strings.Contains(given, "routerID: 77"))
	})
}

// A member that starts without its data may found a cluster of its own.
func TestRepairTakesNoDamagedMemberForAnotherCluster(t *testing.T) {
	damageable(t, func(s *site) {
		m := s.Machines["cp-2"]
		id := m.Etcd.ClusterID
		s.spoilMember("cp-2")
		m.Etcd.ClusterID = "ffffff"
		s.After = func(string) { m.Etcd.ClusterID = id }
		s.repair().exits(0).ran("cp-2: node repair")
	})
}

func TestRenewalWaitsForTheControlPlaneOnlyIfAllOfItAnswers(t *testing.T) {
	const wait = "wait for the control plane"
	simulate(t, "stacked", func(s *site) {
		renew := func(in cluster.Input) (*cluster.Result, error) { return cluster.Renew(s.Context(), in, "all") }
		s.apply().exits(0)
		s.expireAllPlanes()
		s.maintenancePlan(renew).exits(0, wait)
		s.powerOff("cp-3")
		s.maintenancePlan(renew).exits(faults.CodeFailed, "hactl certs renew all").lacks(wait)
	})
}

// The other control planes refuse to go on while that one is half done.
func TestInterruptedRotationContinuesWhereItStopped(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.failOn("cp-2", "certs rotate-ca", errInjected)
		s.rotateCA(allKeys).exits(faults.CodeFailed)
		s.Before = nil
		s.rotateCA(certs.RotateInput{}).exits(0)
		first, _, _ := strings.Cut(s.Changes[0], ":")
		equal(s, "the host that runs first", "cp-2", first)
	})
}
