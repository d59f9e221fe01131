package cluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
)

func TestClusterCheckEndsTheSuspicionOfAWorker(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.createAt("v1.37.0")
		s.edit("v1.37.1", "v1.37.0")
		time.Sleep(time.Hour)
		s.failOn("worker-1", "node reboot", errors.New("it cannot reboot now"))
		s.rebootAll().exits(1, "it cannot reboot now")
		s.Before = nil
		s.Nodes["worker-1"].Drained = false
		s.saw(cluster.Check(s.Context(), s.input(), cluster.CheckOptions{})).exits(0)

		time.Sleep(90 * 24 * time.Hour)
		s.powerOff("worker-1")
		s.edit("v1.37.0", "v1.37.1")
		s.apply().exits(1, "Everything else is done.")
	})
}
