package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const kubeVIPEntry = "{from: kube-vip.yaml, to: " + clustertest.KubeVIPFile + ", role: control-plane}"

// createWithKubeVIP makes the example stacked with kube-vip. Then its file lacks the manifest, as after an import.
func (s *site) createWithKubeVIP() {
	s.Helper()
	s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}\n", "")
	s.edit(":16443", ":6443")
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
		s.diagnose().exits(faults.CodeFailed, "kube-vip on cp-2: keeps exiting", "no failover is possible")

		s.Machines["cp-1"].KubeVIPExits = true
		for _, dryRun := range []bool{true, false} {
			s.repairWith(s.input(), dryRun).exits(faults.CodeFailed, "the control-plane endpoint", "kube-vip holds this address")
		}

		for _, m := range s.Machines {
			delete(m.Disk, clustertest.KubeVIPFile)
		}
		s.repairWith(s.input(), true).exits(faults.CodeFailed, "the control-plane endpoint", "refused").lacks("kube-vip holds")

		for _, m := range s.Machines {
			m.KubeVIPExits = false
			m.Readers = map[string][]string{clustertest.KubeVIPFile: {nodeinfo.StaticPodReader}}
		}
		s.set("Hosts", "files: ["+kubeVIPEntry+"]")
		s.apply().exits(0)
		s.diagnose().exits(0, "holds the address")
	})
}

func TestNewControlPlaneGetsKubeVIP(t *testing.T) {
	for name, fix := range map[string]func(*site, outcome){
		"AsAdvised": func(s *site, o outcome) {
			o.exits(faults.CodeUnsafe, "hactl cluster ssh cp-1 -- cat "+clustertest.KubeVIPFile+" > kube-vip.yaml", kubeVIPEntry)
			s.writeLocal("kube-vip.yaml", s.Machines["cp-1"].Disk[clustertest.KubeVIPFile])
			s.set("Hosts", "files: ["+kubeVIPEntry+"]")
		},
		"ByHand": func(s *site, _ outcome) {
			for _, name := range []string{"cp-4", "cp-5", "cp-6"} {
				s.Machines[name].Disk[clustertest.KubeVIPFile] = clustertest.KubeVIPManifest("10.0.0.100")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.createWithKubeVIP()
				for i := 1; i <= 3; i++ {
					s.markAbsent(fmt.Sprint("cp-", i))
					s.add(fmt.Sprint("cp-", i+3), "control-plane")
				}
				refused := s.apply().exits(faults.CodeUnsafe, "cp-4", "it would go without kube-vip")
				s.unchanged()
				fix(s, refused)
				s.After = func(change string) {
					if !s.Leads(s.Endpoint()) {
						t.Errorf("the endpoint is dead after %s", change)
					}
				}
				s.apply().exits(0)
				s.ran("cp-2: reset", "cp-3: reset", "cp-1: reset")
			})
		})
	}
}

func TestControlPlaneWithoutKubeVIP(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		s.add("worker-2", "worker")
		s.apply().exits(0)
		s.add("cp-4", "control-plane")
		s.apply().exits(faults.CodeUnsafe, "--allow-outage").unchanged()
		s.in.AllowOutage = true
		s.apply().exits(0, "cp-4 gets no kube-vip")
		s.diagnose().exits(0, "cp-4      -           missing")
	})
}

func TestHolderRestartsLast(t *testing.T) {
	const gap = "each move interrupts the API for up to about 5 s"
	for _, holder := range []string{"cp-1", "cp-2", "cp-3"} {
		simulate(t, "stacked", func(s *site) {
			s.createWithKubeVIP()
			isLast := func(commands ...string) {
				t.Helper()
				var hosts []string
				for _, change := range s.Changes {
					host, line, _ := strings.Cut(change, ": hactl ")
					if host != "worker-1" && slices.ContainsFunc(commands, func(c string) bool { return strings.HasPrefix(line, c) }) {
						hosts = append(hosts, host)
					}
				}
				if len(hosts) < 3 || slices.Index(hosts, holder) != 2 {
					t.Errorf("%s holds the address, but %q ran on %q", holder, commands, hosts)
				}
				s.LeaseHolder = holder
			}
			s.LeaseHolder = holder
			s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}")
			s.plan().exits(0, gap, "which is now "+holder)
			s.apply().exits(0)
			isLast("apply", "node refresh")

			s.rebootAll().exits(0)
			isLast("node reboot")

			s.edit("v1.37.1", "v1.37.2")
			s.in.NoSnapshot = true
			s.apply().exits(0)
			isLast("upgrade")

			s.add("worker-2", "worker")
			if o := s.plan().exits(0); strings.Contains(o.text, gap) {
				t.Errorf("no API server stops, but:\n%s", o.text)
			}
		})
	}
}
