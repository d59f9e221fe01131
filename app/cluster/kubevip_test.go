package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/internal/clustertest"
	"github.com/hactl/hactl/phases"
)

const kubeVIPEntry = "{from: kube-vip.yaml, to: " + clustertest.KubeVIPFile + ", role: control-plane}"

// createWithKubeVIP makes the example stacked with kube-vip. Then its file lacks the manifest, as after an import.
func (s *site) createWithKubeVIP() {
	s.Helper()
	s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}\n", "")
	s.edit(":8443", ":6443")
	s.writeLocal("kube-vip.yaml", clustertest.KubeVIPManifest("10.0.0.100"))
	s.set("Hosts", "files: ["+kubeVIPEntry+"]")
	s.apply().exits(0)
	s.edit("files: ["+kubeVIPEntry+"]\n", "")
}

func TestImportNamesKubeVIP(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		s.Machines["cp-2"].KubeVIPExits = true
		delete(s.Machines["cp-3"].Disk, clustertest.KubeVIPFile)
		r, err := cluster.Import(s.Context(), s.input().Access, "10.0.0.11", cluster.SSHOptions{})
		noError(s, err)
		outcome{site: s, text: strings.Join(r.Warnings, "\n")}.exits(0,
			"kube-vip serves 10.0.0.100 (cp-1: running, holds the address; cp-2: keeps exiting; cp-3: missing)", kubeVIPEntry)
	})
}

func TestFailingKubeVIPIsNamed(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		s.diagnose().exits(0, "running, holds the address")
		s.repairWith(s.input(), true).exits(0, "Found no damage")

		s.Machines["cp-2"].KubeVIPExits = true
		s.Machines["cp-3"].KubeVIPExits = true
		s.diagnose().exits(phases.CodeFailed, "kube-vip on cp-2: keeps exiting", "no failover is possible")

		s.Machines["cp-1"].KubeVIPExits = true
		for _, dryRun := range []bool{true, false} {
			s.repairWith(s.input(), dryRun).exits(phases.CodeFailed, "the control-plane endpoint", "kube-vip holds this address")
		}

		for _, m := range s.Machines {
			delete(m.Disk, clustertest.KubeVIPFile)
		}
		s.repairWith(s.input(), true).exits(phases.CodeFailed, "the endpoint does not work")
	})
}
