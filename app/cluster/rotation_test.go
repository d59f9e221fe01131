package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

var allKeys = certs.RotateInput{Keys: []string{"all"}}

func (s *site) rotateCA(o certs.RotateInput) outcome {
	return s.saw(cluster.RotateCA(s.Context(), s.input(), o))
}

func TestRotateCA(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.addWorkers(5)
		s.set("Hosts", "maxUnavailable: 2")
		s.apply().exits(0)
		s.rotateCA(allKeys).exits(0, "still trusted")
		s.ran("cp-1: certs rotate-ca all", "cp-3: certs", "etcd-3: certs", "worker-1: certs", "cp-3: certs", "worker-5: certs")
		equal(t, "stage", "sign", s.Rotation().Stage)
		equal(t, "down at once", map[nodeinfo.Role]int{nodeinfo.ControlPlane: 1, nodeinfo.EtcdHost: 1, nodeinfo.Worker: 2}, s.MostDown)
		equal(t, "the key is in a command line", false, strings.Contains(fmt.Sprint(s.Calls), clustertest.RotationKey))

		s.add("etcd-4", "etcd")
		s.apply().exits(faults.CodeUnsafe, "etcd-4", "during a CA rotation").unchanged()
		s.rotateCA(certs.RotateInput{Finish: true}).exits(0, "Done.")
		equal(t, "rotation", nil, s.Rotation())
	})
}

// Each run gets one step further, so that every state is resumed once, also with mixed signers.
func TestRotateCAResumes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		seen := map[string]bool{}
		s.Before = func(m *clustertest.Machine, line string) error {
			state := fmt.Sprint(s.Rotation())
			if !strings.Contains(line, "rotate-ca") || seen[state] {
				return nil
			}
			seen[state] = true
			return errors.New("power cut")
		}
		for _, o := range []certs.RotateInput{allKeys, {Finish: true}} {
			for r := s.rotateCA(o); r.code != 0; r = s.rotateCA(o) {
				r.exits(faults.CodeFailed, "power cut")
			}
		}
		equal(t, "rotation", nil, s.Rotation())
		equal(t, "states: none, paused, and four in each stage", 14, len(seen))
	})
}

func TestRotateCAWithSuppliedKeys(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		o := allKeys
		o.From = s.dir
		s.writeLocal("root.key", "not for the cluster")
		s.rotateCA(o).exits(faults.CodeUsage, "has none of the keys").unchanged()
		s.writeLocal("sa.key", "supplied key")
		s.failOn("cp-2", "certs", errors.New("disk full"))
		s.rotateCA(o).exits(faults.CodeFailed, "cp-2", "disk full")
		s.ran("cp-1: certs rotate-ca all --from /run/", "cp-1: rm -rf /run/")
		s.neverRan("root.key")
		s.Before = nil
		s.rotateCA(certs.RotateInput{Rollback: true}).exits(0)
		equal(t, "rotation", nil, s.Rotation())
	})
}

func TestRotateCARefusals(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.rotateCA(certs.RotateInput{}).exits(faults.CodeUsage, "name the keys").unchanged()
		s.rotateCA(certs.RotateInput{Keys: []string{"--finish"}}).exits(faults.CodeUsage).unchanged()
		s.Machines["worker-1"].Off = true
		s.rotateCA(allKeys).exits(faults.CodeUnsafe, "worker-1").unchanged()
		s.Machines["worker-1"].Off = false

		s.edit("- {name: worker-1", "# {name: worker-1")
		s.rotateCA(allKeys).exits(faults.CodeFailed, "does not list", "worker-1")
		s.writeLocal("sa.key", "old key")
		s.set("Hosts", "files: [{from: sa.key, to: /etc/kubernetes/pki/sa.key}]")
		s.rotateCA(allKeys).exits(faults.CodeUnsafe, "write the old").unchanged()
	})
}
