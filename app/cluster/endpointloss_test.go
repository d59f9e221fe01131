package cluster_test

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster/clustertest"
)

// An address that no machine has refuses no connection.
func TestWordsAboutAnEndpointThatTimesOut(t *testing.T) {
	for _, endpoint := range endpointKinds {
		t.Run(endpoint, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer time.Sleep(time.Hour)
				m := &mishap{site: &site{TB: t, World: clustertest.NewWorld(), dir: t.TempDir()}}
				m.create(endpoint)
				m.Drops = true
				m.happen("dead endpoint", rand.New(rand.NewPCG(0, 0)))
				m.run("status", nil)
				m.file.add("worker", "worker", "10.0.0.2", 1)
				m.run("apply", nil)
				m.run("reconfigure", nil)
			})
		})
	}
}

func TestControlPlaneThatHasYetToJoinIsNotLost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.Names["api.example.com"] = "10.0.0.11 10.0.0.12 10.0.0.13 10.0.0.14"
		s.createBehind("api.example.com:6443")
		s.edit("\nhosts:\n", "\nhosts:\n- {name: cp-4, address: 10.0.0.14, role: control-plane}\n")
		s.diagnose().exits(1, "belongs to cp-4", "fix  let cp-4 join, or follow")
		s.apply().exits(0)
		s.diagnose().exits(0)
	})
}
