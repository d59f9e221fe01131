package cluster_test

import (
	"strings"
	"testing"
)

// Each node's timer applies a signed configuration within a day, with no waves and no check.
func TestConfigurationThatBreaksAWorkerIsNotLeftToTheTimers(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.apply().exits(0)
		var victim string
		s.After = func(change string) {
			host, _, _ := strings.Cut(change, ": ")
			if victim == "" && strings.HasPrefix(host, "worker") && strings.Contains(change, "node refresh") {
				victim = host
				s.Machines[host].Off = true
			}
		}
		s.file = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n---\n" + s.file
		if seen := s.apply(); seen.code == 0 || victim == "" {
			s.Fatalf("the run has not stopped at a worker:\n%s", seen.text)
		}
		if s.IsSigned {
			s.Errorf("the timers will apply the configuration that has broken %s", victim)
		}
	})
}

func TestMovedEndpointNamesTheNodesThatNoTimerWillMove(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.apply().exits(0)
		s.file = withoutLine(s.file, "name: worker-1,")
		s.Names["api.example.com"] = "10.0.0.100"
		s.edit("controlPlaneEndpoint: 10.0.0.100", "controlPlaneEndpoint: api.example.com")
		s.apply().exits(0, "the new endpoint does not reach worker-1", "hactl node refresh")
	})
}
