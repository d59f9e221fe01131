package cluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
)

// onBalancerHosts runs a test with a cluster at 10.0.0.100:6443, whose file has the port 17443.
func onBalancerHosts(t *testing.T, test func(*site)) {
	simulate(t, "external-etcd", func(s *site) {
		s.addChart("network", "values: {k8sServiceHost: 10.0.0.100, k8sServicePort: 6443}")
		s.apply().exits(0)
		s.edit("10.0.0.100:6443", "10.0.0.100:17443")
		s.edit("k8sServicePort: 6443", "k8sServicePort: 17443")
		test(s)
	})
}

func (s *site) workerUses(server string) {
	s.Helper()
	equal(s, "the worker's server", server, s.Machines["worker-1"].Kubelet.Server)
}

// The host would come back with only the old port, and take the virtual address.
func TestPortWaitsForASilentBalancer(t *testing.T) {
	for name, resolve := range map[string]func(*site){
		"ItReturns": func(s *site) { s.Machines["lb-1"].Off = false },
		"ItIsGivenUp": func(s *site) {
			s.markAbsent("lb-1")
			s.in.Lost = []string{"lb-1"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBalancerHosts(t, func(s *site) {
				s.Machines["lb-1"].Off = true
				seen := s.apply()
				s.workerUses("https://10.0.0.100:6443")
				seen.exits(faults.CodeFailed, "the new endpoint has to wait", "no answer from lb-1")
				s.neverRan("node chart")
				resolve(s)
				s.apply().exits(0)
				s.workerUses("https://10.0.0.100:17443")
			})
		})
	}
}

func TestPortWaitsForALeavingBalancer(t *testing.T) {
	onBalancerHosts(t, func(s *site) {
		s.markAbsent("lb-1")
		s.apply().exits(faults.CodeUnsafe, "lb-1", "keep port 6443").unchanged()
		s.edit("10.0.0.100:17443", "10.0.0.100:6443")
		s.edit("k8sServicePort: 17443", "k8sServicePort: 6443")
		s.apply().exits(0)
		s.edit("10.0.0.100:6443", "10.0.0.100:17443")
		s.apply().exits(0)
	})
}

// The endpoint works as long as the other host has the virtual address.
func TestPortMustBeOpenOnEachBalancerHost(t *testing.T) {
	onBalancerHosts(t, func(s *site) {
		s.Machines["lb-2"].Closed = []firewall.Opening{firewall.TCP(17443)}
		s.apply().exits(faults.CodePreflight, "17443/tcp", "to lb-2")
		s.workerUses("https://10.0.0.100:6443")
		s.neverRan("node chart")
		s.Machines["lb-2"].Closed = nil
		s.apply().exits(0)
	})
}

func TestAddonsGetNoPortThatNothingServes(t *testing.T) {
	const manifest = `{apiVersion: v1, kind: ConfigMap, metadata: {name: api}, data: {host: 10.0.0.100, port: "%d"}}`
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("api.yaml", fmt.Sprintf(manifest, 16443))
		s.edit("podNetwork: flannel", "podNetwork: flannel\nmanifests: [api.yaml]")
		s.addChart("network", "values: {k8sServiceHost: 10.0.0.100, k8sServicePort: 16443}")
		s.apply().exits(0)
		s.writeLocal("api.yaml", fmt.Sprintf(manifest, 17443))
		s.edit("10.0.0.100:16443", "10.0.0.100:17443")
		s.edit("k8sServicePort: 16443", "k8sServicePort: 17443")
		s.Machines["cp-3"].Off = true
		s.apply().exits(faults.CodeFailed, "which has to move first", "whose port has to change first").unchanged()
		s.Machines["cp-3"].Off = false
		s.apply().exits(0).ran("cp-1: endpoint set", "worker-1: node refresh", "cp-1: node chart network")
	})
}

func TestWiderPodRangeForgetsNoPortInUse(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.edit(":16443", ":17443")
		s.failOn("worker-1", "node refresh", errors.New("it was killed"))
		s.apply().exits(faults.CodeFailed)
		s.Before = nil
		s.set("ClusterConfiguration", "networking: {podSubnet: 10.244.0.0/15}")
		s.in.ForgetOld = true
		s.apply().exits(faults.CodeUnsafe, "have not followed: worker-1").unchanged()
	})
}

func TestPortIsNotForgottenWhileANodeHasItWithAnotherName(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("ClusterConfiguration", "apiServer: {certSANs: [10.0.0.100]}")
		s.apply().exits(0)
		s.Names["api.example.com"] = "10.0.0.100"
		s.edit("10.0.0.100:16443", "api.example.com:17443")
		s.failOn("worker-1", "node refresh", errors.New("it was killed"))
		s.apply().exits(faults.CodeFailed)
		s.Before = nil
		s.in.ForgetOld = true
		s.apply().exits(faults.CodeUnsafe, "have not followed: worker-1").unchanged()
	})
}

// A node gets the old port if it joins while a killed move has yet to update cluster-info. No apply refreshes it.
func TestNodeThatJoinedAtTheOldPortGetsACommand(t *testing.T) {
	onBalancerHosts(t, func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].Kubelet.Server = "https://10.0.0.100:6443"
		s.in.ForgetOld = true
		s.apply().exits(faults.CodeUnsafe, "worker-1", "hactl node refresh").lacks("without --forget-old").unchanged()
	})
}

func TestSilentHostsFollowThePortWhenTheyReturn(t *testing.T) {
	eachBalanced(t, func(s *site, b balancedExample) {
		s.changePort(b)
		s.Machines["worker-1"].Off = true
		s.apply().exits(faults.CodeFailed)
		s.in.ForgetOld = true
		s.apply().exits(faults.CodeUnsafe, "worker-1").unchanged()
		s.in.ForgetOld = false
		s.Machines["worker-1"].Off = false
		s.apply().exits(0)
		s.workerUses("https://10.0.0.100:17443")

		last := s.Machines[b.balancers[len(b.balancers)-1]]
		last.Off = true
		s.in.ForgetOld = true
		s.apply().exits(faults.CodeFailed)
		last.Off = false
		s.apply().exits(0)
		s.allServe(b.balancers, 17443)
	})
}

// After a kill at each command, the user goes back to the first port, or on to a third.
func TestKilledChangeOfThePortIsReplacedByAnother(t *testing.T) {
	stride := 1
	if testing.Short() {
		stride = 11
	}
	for point, isLast := 1, false; !isLast && !t.Failed(); point += stride {
		isLast = true
		for _, goesBack := range []bool{true, false} {
			eachBalanced(t, func(s *site, b balancedExample) {
				s.changePort(b)
				happened := s.interruptAt(point, s.powerOffOperator)
				s.apply()
				if happened() {
					isLast = false
				}
				time.Sleep(40 * time.Second) // the lock of the killed run ends
				port := uint16(18443)
				if goesBack {
					port = b.port
				}
				s.edit(":17443", fmt.Sprint(":", port))
				s.apply().exits(0)
				s.workerUses(fmt.Sprint("https://10.0.0.100:", port))
				equal(s, "the first port works", true, s.Leads(fmt.Sprint("https://10.0.0.100:", b.port)))
				s.in.ForgetOld = true
				s.apply().exits(0)
				s.allServe(b.balancers, port)
			})
		}
	}
}

func TestRecoveriesKeepBothPorts(t *testing.T) {
	for name, run := range map[string]func(*site, cluster.Snapshot, balancedExample){
		"Snapshot": func(s *site, from cluster.Snapshot, _ balancedExample) { s.goBackTo(from).exits(0) },
		"NewBalancer": func(s *site, from cluster.Snapshot, b balancedExample) {
			s.wipe(b.balancers[1])
			s.goBackTo(from).exits(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachBalanced(t, func(s *site, b balancedExample) {
				from := s.withOldSnapshot()
				s.changePort(b)
				s.apply().exits(0)
				run(s, from, b)
				s.allServe(b.balancers[:1], b.port, 17443)
				s.apply().exits(0)
				s.allServe(b.balancers, b.port, 17443)
			})
		})
	}
}
