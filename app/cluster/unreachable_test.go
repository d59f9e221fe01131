package cluster_test

import (
	"testing"
	"time"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

func TestNoHostAnswers(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		for _, m := range s.Machines {
			m.Off = true
		}
		_, err := cluster.Kubeconfig(s.Context(), s.input(), cluster.User{Name: "admin", Validity: time.Hour})
		s.saw(nil, err).exits(1, "cannot reach any of the 3 hosts") // it needs no worker
		for _, c := range []struct {
			outcome
			code faults.Code
		}{
			{s.plan(), faults.CodeUnsafe}, {s.apply(), faults.CodeUnsafe}, {s.recover(cluster.Snapshot{}), faults.CodeUnsafe},
			{s.rotateCA(certs.RotateInput{Finish: true}), faults.CodeUnsafe}, {s.repair(), 1},
			{s.saw(cluster.Status(s.Context(), s.input())), 1}, {s.saw(cluster.Reset(s.Context(), s.input())), 1},
		} {
			o := c.exits(c.code, "cannot reach any of the 4 hosts", "no route to host (cp-1, cp-2, cp-3, worker-1)", "try: ssh 10.0.0.11 true")
			for _, harmful := range []string{"--lost", "absent", "recover"} {
				o.lacks(harmful)
			}
		}
	})
}
