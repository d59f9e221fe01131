package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// Each node's renewal timer applies the stored configuration within a day, with no waves and no check. So stopping the
// run spares the other workers only if the cluster no longer offers it to them.
func TestConfigurationThatBreaksAWorkerIsNotLeftToTheTimers(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.apply().exits(0)
		before := *s.Config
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

		harmful, err := rollout.Compare(&before, s.Config)
		if err != nil {
			s.Fatal(err)
		}
		for name, n := range s.Nodes {
			if name != victim && n.Outdated && len(harmful) > 0 {
				s.Errorf("the timer of %s will apply the configuration that has broken %s", name, victim)
			}
		}
	})
}
