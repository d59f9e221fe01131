package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/faults"
)

// balancedExample is an example with load balancers of hactl's.
type balancedExample struct {
	example string
	// written is the endpoint in the example, and replacement the one with which the cluster is created.
	written, replacement string
	port                 uint16
	balancers            []string
	role                 string
}

func eachBalanced(t *testing.T, test func(*site, balancedExample)) {
	for name, b := range map[string]balancedExample{
		"ControlPlanes": {
			example: "stacked", written: "10.0.0.100:16443", replacement: "10.0.0.100:8443", port: 8443,
			balancers: planes, role: "control-plane",
		},
		"OwnHostsAndImpliedPort": {
			example: "external-etcd", written: "10.0.0.100:6443", replacement: "10.0.0.100", port: 6443,
			balancers: []string{"lb-1", "lb-2"}, role: "load-balancer",
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, b.example, func(s *site) {
				s.edit(b.written, b.replacement)
				s.apply().exits(0)
				test(s, b)
			})
		})
	}
}

func (s *site) changePort(b balancedExample) {
	s.edit("Endpoint: "+b.replacement+"\n", "Endpoint: 10.0.0.100:17443\n")
}

func (s *site) allServe(hosts []string, ports ...uint16) {
	s.Helper()
	for _, name := range hosts {
		equal(s, "the ports of "+name, ports, slices.Sorted(slices.Values(s.Machines[name].LoadBalancer.Ports())))
	}
}

func TestPreviousPortIsServedUntilItIsForgotten(t *testing.T) {
	eachBalanced(t, func(s *site, b balancedExample) {
		s.changePort(b)
		s.in.ForgetOld = true
		s.apply().exits(faults.CodeUnsafe, fmt.Sprint("may still use port ", b.port)).unchanged()
		s.in.ForgetOld = false
		s.apply().exits(0, fmt.Sprint("previous port ", b.port))
		s.allServe(b.balancers, b.port, 17443)
		equal(s, "the worker's server", "https://10.0.0.100:17443", s.Machines["worker-1"].Kubelet.Server)

		s.add("new", b.role)
		s.apply().exits(0)
		all := append(slices.Clone(b.balancers), "new")
		s.allServe(all, b.port, 17443)

		s.in.ForgetOld = true
		s.apply().exits(0)
		s.allServe(all, 17443)
		s.in.ForgetOld = false
		s.apply().exits(0).unchanged()
	})
}

func TestPortIsNotForgottenBeforeAllNodesHaveLeftIt(t *testing.T) {
	eachBalanced(t, func(s *site, b balancedExample) {
		s.changePort(b)
		s.failOn("worker-1", "node refresh", errors.New("it was killed"))
		s.apply().exits(faults.CodeFailed)
		s.Before = nil
		equal(s, "the worker reaches the API", true, s.Leads(s.Machines["worker-1"].Kubelet.Server))
		s.in.ForgetOld = true
		s.apply().exits(faults.CodeUnsafe, "have not followed: worker-1").unchanged()
		s.Machines["worker-1"].Off = true
		s.apply().exits(faults.CodeUnsafe, "have not followed: worker-1").unchanged()
	})
}

func TestRestoreKeepsThePortsOfTheHosts(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.edit(":16443", ":17443")
		s.apply().exits(0)
		s.edit(":17443", ":18443")
		s.apply().exits(0)
		s.goBackTo(from).exits(0)
		s.allServe(planes, 16443, 17443, 18443)
	})
}

func TestChangeOfThePortCanBeGivenUp(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.edit(":16443", ":17443")
		s.failOn("cp-2", "node refresh", errors.New("port 17443 is taken"))
		s.apply().exits(faults.CodeFailed)
		s.Before = nil
		s.edit(":17443", ":16443")
		s.apply().exits(0)
		s.allServe(planes, 16443)
	})
}

func TestChartKeepsThePreviousPort(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addChart("network", "values: {k8sServiceHost: 10.0.0.100, k8sServicePort: 16443, webhook: {port: 16443}}")
		s.apply().exits(0)
		s.edit("10.0.0.100:16443", "10.0.0.100:17443")
		s.apply().exits(0)
		s.in.ForgetOld = true
		s.apply().exits(faults.CodeUnsafe, "has port 16443 in k8sServicePort").unchanged()
		s.edit("k8sServicePort: 16443", "k8sServicePort: 17443")
		s.apply().exits(faults.CodeUnsafe, "the chart network may still use port 16443").unchanged()
		s.in.ForgetOld = false
		s.apply().exits(0)
		s.in.ForgetOld = true
		s.apply().exits(0)
	})
}
