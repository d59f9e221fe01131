package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (s *site) reset() outcome { return s.saw(cluster.Reset(s.Context(), s.input())) }

// copyForStaging leaves the file with new control planes and no worker. The hosts of the other
// roles are those of the cluster that it has described so far, which is now the neighbor.
func (s *site) copyForStaging() {
	s.neighbor, s.World, s.Changes = s.World, clustertest.NewNeighbor(), nil
	s.neighbor.Changes = nil
	s.edit("10.0.0.100", "10.0.5.100")
	s.edit("address: 10.0.0.1", "address: 10.0.5.1")
	s.edit("- {name: worker-1, address: 10.0.0.21}\n", "")
	s.in.SkipCheck = true
}

func TestCopiedFileLeavesSharedHostsAlone(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.copyForStaging()
		for _, run := range []func() outcome{s.apply, s.reset} {
			run().exits(5, "it is the load balancer of another cluster", "its etcd serves another cluster", "remove lb-2 from the file").unchanged()
		}
		equal(s, "changes of the other cluster", 0, len(s.neighbor.Changes))
	})
}

func TestRecoveryTakesOnlyTheBalancersOfItsEndpoint(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		for i := 1; i <= 3; i++ {
			s.edit(fmt.Sprintf("- {name: etcd-%d, address: 10.0.0.3%[1]d, role: etcd}\n", i), "")
		}
		s.apply().exits(0)
		for i := 1; i <= 3; i++ {
			s.Machines[fmt.Sprint("cp-", i)].Off = true
			s.edit(fmt.Sprintf("cp-%d, address: 10.0.0.1", i), fmt.Sprintf("new-%d, address: 10.0.5.1", i))
		}
		s.Machines["worker-1"].Off = true
		from := cluster.Snapshot{File: s.writeLocal("saved", "sealed with ")}
		s.edit("10.0.0.100", "10.0.5.100")
		s.recover(from).exits(5, "load balancer of another cluster").unchanged()
		s.edit("10.0.5.100", "10.0.0.100")
		s.recover(from).exits(0).ran("lb-1: lb install haproxy")
	})
}

func TestHostOfTheEndpointStays(t *testing.T) {
	for _, endpoint := range []string{"10.0.0.11:6443", "api.example.com:6443"} {
		simulate(t, "stacked", func(s *site) {
			s.Names["api.example.com"] = "10.0.0.11"
			s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}", "")
			s.edit("10.0.0.100:16443", endpoint)
			s.apply().exits(0)
			s.reboot(cluster.RebootOptions{BootedBefore: time.Now()}).exits(5, "cp-1: no other host can serve", "--allow-outage").unchanged()
			s.markAbsent("cp-1")
			s.apply().exits(5, "cp-1: it would stop serving the endpoint "+endpoint).unchanged()
			s.edit(endpoint, "10.0.0.12:6443")
			s.apply().exits(0).ran("cp-2: endpoint set", "worker-1: node refresh", "cp-1: reset")
		})
	}
}

func TestNodeThatBypassesTheEndpointKeepsItsServer(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].Kubelet.Server = "https://10.0.0.11:6443"
		s.markAbsent("cp-1")
		s.apply().exits(5, "10.0.0.11:6443, which nodes still use", "worker-1", "configuration.md nodes-use-an-old-address").unchanged()
	})
}

func TestDeadEndpointIsNeverDone(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.markAbsent("lb-1")
		s.markAbsent("lb-2")
		s.apply().exits(5, "lb-2: it would stop serving the endpoint").unchanged()
		s.Machines["lb-1"].LoadBalancer.Running, s.Machines["lb-2"].LoadBalancer.Running = false, false
		s.apply().exits(1, "problem: the control-plane endpoint", "refused").lacks("Done.")
	})
}

func TestEndpointThatFailsForAMomentIsNotDead(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.add("worker-2", "worker")
		replanning, looks, failures := false, 0, 0
		s.Before = func(_ *clustertest.Machine, line string) error {
			replanning = replanning || s.Nodes["worker-2"] != nil && strings.HasPrefix(line, "hactl check finish")
			isOfPlan := replanning && strings.Contains(line, "--diagnose-objects")
			if isOfPlan {
				looks++
			}
			fails := isOfPlan && looks <= 2 // both before and after the wait for the endpoint
			if fails {
				failures++
			}
			s.Machines["lb-1"].LoadBalancer.Running, s.Machines["lb-2"].LoadBalancer.Running = !fails, !fails
			return nil
		}
		s.apply().exits(0)
		equal(s, "failed looks at the endpoint", 2, failures)
	})
}

func TestOldBalancersWaitForUnlistedWorkers(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.edit("- {name: worker-1, address: 10.0.0.21}\n", "")
		s.edit("10.0.0.100", "10.0.0.101")
		s.set("Hosts", "keepalived: {routerID: 77}")
		s.markAbsent("lb-1")
		s.markAbsent("lb-2")
		s.add("lb-3", "load-balancer")
		for range 2 {
			s.apply().exits(1, "lb-2 is left alone", "worker-1").neverRan("systemctl")
			equal(s, "the worker reaches the API", true, s.Leads(s.Machines["worker-1"].Kubelet.Server))
		}
		s.Machines["worker-1"].Kubelet.Server, s.Nodes["worker-1"].Outdated = s.Endpoint(), false
		s.apply().exits(0).ran("lb-2: systemctl disable")
	})
}

func TestEndpointMovesOnlyWithAllControlPlanes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.edit("- {name: cp-3, address: 10.0.0.13, role: control-plane}\n", "")
		s.edit("Endpoint: 10.0.0.100", "Endpoint: api.example.com")
		s.apply().exits(5, "does not list cp-3", "add them to the file").unchanged()
	})
}

func TestResetBelievesTheCluster(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("ClusterConfiguration", "clusterName: production")
		s.apply().exits(0)
		time.Sleep(72 * time.Hour)
		right := s.file
		for _, expired := range []bool{false, true} { // without the API, the hosts' files decide
			for _, m := range s.Machines {
				m.Expired = expired && m.Hostname != "worker-1"
			}
			for old, replacement := range map[string]string{"production": "staging", "clusterName: production": "", "10.0.0.100": "10.0.5.100"} {
				s.edit(old, replacement)
				s.reset().exits(5, "if this is the cluster that you mean").unchanged()
				s.file = right
			}
		}
		s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(0)
		s.edit("- {name: worker-1, address: 10.0.0.21}\n", "")
		in := s.input()
		in.Confirm = func(_ context.Context, r *cluster.Result) error {
			s.saw(r, nil).exits(0, "name      production", "endpoint  10.0.0.100:16443", "age       3d", "Nodes     4:", "not in the file: worker-1")
			return errors.New("declined")
		}
		s.saw(cluster.Reset(s.Context(), in)).exits(1, "declined")
		s.edit("clusterName: production", "")
		s.apply().exits(0, "Nothing to do.")
	})
}

func TestAllControlPlanesLostWithEtcdIntact(t *testing.T) {
	const procedure = "hactl help recovery.md all-control-planes-are-lost"
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-1"].Off, s.Machines["cp-2"].Off = true, true
		s.apply().exits(5, "hactl cluster apply --lost cp-1,cp-2").unchanged()
		s.in.Lost = []string{"cp-1", "cp-2"}
		s.apply().exits(1, "set absent: true for cp-1").ran("cp-3: node remove cp-1", "cp-3: node remove cp-2")
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.wipe(name)
		}
		for _, s.in.Lost = range [][]string{nil, {"cp-1", "cp-2", "cp-3"}} {
			refused := s.apply().exits(5, procedure)
			refused.unchanged()
			equal(s, "reset is offered", false, strings.Contains(refused.text, "reset"))
		}
		s.recover(cluster.Snapshot{File: s.writeLocal("saved", "")}).exits(5, procedure).unchanged()
	})
}

func TestOldNodeGetsNoToken(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].Unfinished = true
		s.apply().exits(0).ran("worker-1: join")
		time.Sleep(25 * time.Hour)
		s.Machines["worker-1"].Unfinished = true
		s.add("worker-2", "worker")
		s.apply().exits(1, "worker-1 is left alone", "older than a day").ran("worker-2: join")
		s.neverRan("worker-1:")
		s.in.Lost = []string{"worker-1"}
		s.apply().exits(0).ran("worker-1: join")
	})
}

func TestKeyWithoutRoleStaysOnControlPlanes(t *testing.T) {
	const key = "/etc/kubernetes/pki/ca.key"
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "files: [{from: "+s.writeLocal("key", "secret")+", to: "+key+"}]")
		s.apply().exits(2, "set role: control-plane").unchanged()
		s.edit(key, key+", role: control-plane")
		s.apply().exits(0)
		s.edit(key+", role: control-plane", key)
		s.add("worker-2", "worker")
		s.apply().exits(0)
		equal(s, "the key on each role", []string{"secret", ""}, []string{s.Machines["cp-3"].Disk[key], s.Machines["worker-2"].Disk[key]})
	})
}

func TestHostThatCouldNotJoinIsRefusedOnlyIfNew(t *testing.T) {
	const label = ", nodeRegistration: {kubeletExtraArgs: [{name: node-labels, value: node-role.kubernetes.io/worker=}]},"
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.edit("name: worker-1,", "name: worker-1"+label)
		s.apply().exits(0)
		s.add("worker-2", "worker")
		s.edit("name: worker-2,", "name: worker-2"+label)
		s.apply().exits(2, "the kubelet does not start").unchanged()
	})
}

func TestDowngradeHasItsOwnQuestion(t *testing.T) {
	for want, age := range map[string]func(*site){
		"the control plane goes from v1.37.1 back to v1.37.0": func(s *site) { s.edit("v1.37.1", "v1.37.0") },
		"the kubelet goes from v1.37.2 back to v1.37.1 on worker-1": func(s *site) {
			s.Machines["worker-1"].Kubelet.Running = "v1.37.2"
		},
		"hactl goes from v1.2.0-3-gabc back to v1.2.0 on cp-2": func(s *site) {
			s.Machines["cp-2"].Disk[nodeinfo.InstallPath], s.Machines["cp-2"].Hactl.Version = "newer", "v1.2.0-3-gabc"
		},
	} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.in.NoSnapshot = true
			age(s)
			planned := s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "warning: downgrade: "+want)
			equal(s, "it is called an upgrade", false, strings.Contains(planned.text, "upgrade to") || strings.Contains(planned.text, "upgraded"))
			s.apply().exits(5, want, "--allow-downgrade").unchanged()
			s.in.ConfirmDowngrade = func(context.Context, *cluster.Result) error { return errors.New("declined") }
			s.apply().exits(1, "declined").unchanged()
			s.in.ConfirmDowngrade = func(context.Context, *cluster.Result) error { return nil }
			s.apply().exits(0, "Done.")
		})
	}
}
