package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain/draintest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health/check"
)

// withApps creates a cluster with some workers, and starts applications on it.
func (s *site) withApps(workers int, apps ...*draintest.App) {
	s.addWorkers(workers)
	s.apply().exits(0)
	s.Applications.Apps = apps
	s.Applications.Settle()
	time.Sleep(time.Hour)
}

func (s *site) rebootAll() outcome { return s.reboot(cluster.RebootOptions{BootedBefore: time.Now()}) }

func (s *site) showPlan() outcome { return s.saw(cluster.Plan(s.Context(), s.input())) }

func (s *site) noCordon() {
	s.Helper()
	for name, n := range s.Nodes {
		if n.Drained {
			s.Fatalf("%s is still cordoned", name)
		}
	}
}

func (s *site) noOutage() {
	s.Helper()
	equal(s, "outages", nil, s.Applications.Outages)
}

func TestDeadWebhookStopsARebootBeforeItBegins(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(2, &draintest.App{Name: "web", Replicas: 2})
		s.Applications.DeadWebhook = true
		s.rebootAll().exits(faults.CodeUnsafe, "Deployment shop/web", "pods.policy.example.com", "--allow-disruption").unchanged()
		s.in.AllowDisruption = true
		s.rebootAll().exits(0)
		equal(t, "outages", []string{"web"}, s.Applications.Outages)
	})
}

// The webhook dies after the plan, and only the second worker has pods by then.
func TestEachDrainAsksAgain(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(2, &draintest.App{Name: "web", Replicas: 2})
		s.Before = func(_ *clustertest.Machine, line string) error {
			s.Applications.DeadWebhook = s.Applications.DeadWebhook || strings.HasPrefix(line, "hactl node drain worker-1 --dry-run")
			return nil
		}
		s.rebootAll().exits(faults.CodeUnsafe, "worker-1", "Deployment shop/web")
		s.noOutage()
		s.noCordon()
	})
}

func TestWorkloadThatDoesNotComeBackStopsTheRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		web := &draintest.App{Name: "web", Replicas: 2}
		s.withApps(2, web)
		web.Crashes = true
		s.rebootAll().exits(faults.CodeTimeout, "worker-1", "Deployment shop/web has not come back")
		s.neverRan("worker-2: hactl node reboot")
		time.Sleep(time.Hour)
		s.rebootAll().exits(faults.CodeUnsafe, "only 1 of its 2 pods are ready").unchanged()
		s.noOutage()
		s.noCordon()
	})
}

func TestWaveLeavesAReplica(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "maxUnavailable: 3")
		s.withApps(5, &draintest.App{Name: "db", Replicas: 2, LocalVolumes: []string{"worker-3", "worker-2"}})
		s.rebootAll().exits(0)
		s.noOutage()
		if s.MostDown[nodeinfo.Worker] < 2 {
			t.Error("no two workers were down at once")
		}
	})
}

func TestOnlyCopyOfAVolumeHasItsOwnQuestion(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(3, &draintest.App{Name: "db", Replicas: 1, LocalVolumes: []string{"worker-2"}}, &draintest.App{Name: "web", Replicas: 2})
		s.markAbsent("worker-2")
		s.markAbsent("worker-3")
		s.showPlan().exits(0, "worker-2 has the only copy of the volume db-0 of the claim shop/db-0", "StatefulSet shop/db will be down without worker-2")
		s.apply().exits(faults.CodeUnsafe, "db-0", "--allow-data-loss").unchanged()
		s.in.ConfirmDataLoss = func(context.Context, *cluster.Result) error { return errors.New("not confirmed") }
		s.apply().exits(faults.CodeFailed, "not confirmed").unchanged()
		s.in.AllowDataLoss = true
		s.apply().exits(0).ran("cp-1: node drain worker-2 --leaving worker-2,worker-3", "cp-1: node drain worker-3 --leaving worker-3")
		equal(t, "outages", []string{"db"}, s.Applications.Outages)
	})
}

func TestRemovalNeedsRoomWhichANewWorkerMayBring(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(1, &draintest.App{Name: "web", Replicas: 2})
		s.markAbsent("worker-1")
		s.apply().exits(faults.CodeUnsafe, "Deployment shop/web", "add a node").unchanged()
		s.add("worker-2", "worker")
		s.showPlan().exits(0, "unless the earlier steps change it, the drain of worker-1 stops for Deployment shop/web")
		s.apply().exits(0)
		s.noOutage()
	})
}

func TestLostHostWithVolumes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(2, &draintest.App{Name: "db", Replicas: 1, LocalVolumes: []string{"worker-2"}})
		s.Machines["worker-2"].Off, s.Nodes["worker-2"].Volumes = true, 1
		s.markAbsent("worker-2")
		s.in.PoweredOff = true
		s.apply().exits(faults.CodeUsage, "--lost")
		s.in.PoweredOff, s.in.Lost = false, []string{"worker-2"}
		s.showPlan().exits(0, "six minutes", "--powered-off")
		s.in.PoweredOff = true
		s.apply().exits(0, "worker-2 had the only copy of the volume db-0").ran("cp-1: node remove worker-2 --powered-off")
	})
}

func TestCordonsOfOthersCount(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(3)
		s.Nodes["worker-2"].Cordoned = true
		s.rebootAll().exits(faults.CodeUnsafe, "these workers are cordoned: worker-2", "maxUnavailable: 2").unchanged()
		s.set("Hosts", "maxUnavailable: 2")
		s.Before = func(*clustertest.Machine, string) error {
			if s.Nodes["worker-1"].Drained && s.Nodes["worker-3"].Drained {
				t.Error("no worker takes pods")
			}
			return nil
		}
		s.rebootAll().exits(0)
		equal(t, "the cordon of the others", true, s.Nodes["worker-2"].Cordoned)
	})
}

func TestFailedUpgradeLeavesNoCordon(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(2)
		s.Machines["worker-1"].Kubelet.Running = "v1.37.0"
		s.failOn("worker-1", "upgrade node", errors.New("the mirror does not answer"))
		s.apply().exits(faults.CodeFailed, "the mirror does not answer").ran("cp-1: node drain worker-1", "worker-1: node resume")
		s.noCordon()
	})
}

func TestEveryRestartEndsWithTheCheck(t *testing.T) {
	commands := map[string]func(*site) outcome{
		"reboot":    (*site).rebootAll,
		"renew all": func(s *site) outcome { return s.saw(cluster.Renew(s.Context(), s.input(), "all")) },
		"renew ca":  func(s *site) outcome { return s.saw(cluster.Renew(s.Context(), s.input(), "ca")) },
		"rotate-ca": func(s *site) outcome {
			return s.saw(cluster.RotateCA(s.Context(), s.input(), certs.RotateInput{Keys: []string{"all"}}))
		},
		"encryption": func(s *site) outcome {
			return s.saw(cluster.ChangeEncryption(s.Context(), s.input(), cluster.EncryptionChange{Action: cluster.EnableEncryption}))
		},
		"recover": func(s *site) outcome {
			s.Machines["cp-2"].Off, s.Machines["cp-3"].Off, s.in.Lost = true, true, []string{"cp-2", "cp-3"}
			return s.saw(cluster.Recover(s.Context(), s.input(), cluster.Snapshot{}))
		},
		"move": (*site).apply,
	}
	for name, run := range commands {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				if name == "move" {
					s.createStacked()
				} else {
					s.apply().exits(0)
				}
				s.After = func(string) { s.Machines["cp-1"].Breaks = check.DNS }
				run(s).exits(faults.CodeFailed, "DNS")
			})
		})
	}
}

func TestCheckThatCannotRunStopsTheWaves(t *testing.T) {
	for _, command := range []string{"check start", "check probe"} {
		simulate(t, "stacked", func(s *site) {
			s.withApps(2)
			s.set("Hosts", "software: {containerd: "+clustertest.BreaksPods+"}")
			s.Before = func(_ *clustertest.Machine, line string) error {
				if strings.HasPrefix(line, "hactl "+command) {
					return errors.New("no space left on device")
				}
				return nil
			}
			s.apply().exits(faults.CodeFailed, "cannot run", "--skip-check").neverRan("worker-2: hactl node update")
			s.in.SkipCheck = true
			s.apply().exits(0)
		})
	}
}

func TestStaticPodInFiles(t *testing.T) {
	const manifest = "/etc/kubernetes/manifests/kube-vip.yaml"
	pod := func(s *site, kubeconfig string) {
		s.writeLocal("kube-vip.yaml", "{kind: Pod, spec: {volumes: [{name: conf, hostPath: {path: /etc/kubernetes/"+kubeconfig+"}}]}}")
	}
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "files: [{from: kube-vip.yaml, to: "+manifest+", role: control-plane}]")
		pod(s, "super-admin.conf")
		s.apply().exits(faults.CodeUnsafe, "cp-2, cp-3", "mount admin.conf").unchanged()
		pod(s, "admin.conf")
		s.apply().exits(0)
		for _, m := range s.Machines {
			m.Readers = map[string][]string{manifest: {nodeinfo.StaticPodReader}}
		}
		pod(s, "other.conf")
		s.failOn("cp-2", "node reload", errors.New("the static pod keeps exiting"))
		s.apply().exits(faults.CodeFailed, "keeps exiting").ran("cp-1: node reload")
		if strings.Contains(s.Machines["cp-3"].Disk[manifest], "other.conf") {
			t.Error("the manifest has reached cp-3")
		}
	})
}

func TestMoveKeepsTheKeyOfEtcd(t *testing.T) {
	const key = "/etc/kubernetes/pki/etcd/ca.key"
	simulate(t, "stacked", func(s *site) {
		s.set("HighAvailability", "renewCertificates: false") // or the control planes keep the key for their timers
		s.createStacked()
		s.failOn("cp-1", "etcd move out", errors.New("refused"))
		s.apply().exits(faults.CodeFailed, "refused")
		equal(t, "the key after a refusal", "key", s.Machines["cp-1"].Disk[key])
		for _, name := range newEtcdHosts { // as if they had joined with exported credentials
			delete(s.Machines[name].Disk, key)
		}
		s.Before = nil
		s.apply().exits(0)
		equal(t, "the key on etcd-1 and cp-1", "key,", s.Machines["etcd-1"].Disk[key]+","+s.Machines["cp-1"].Disk[key])

		delete(s.Machines["etcd-2"].Disk, key)
		delete(s.Machines["etcd-3"].Disk, key)
		s.markAbsent("etcd-1")
		s.apply().exits(faults.CodeUnsafe, key).unchanged()
	})
}

func TestTakeoverOfAServiceNeedsAQuorum(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		m := s.Machines["cp-1"]
		m.Etcd.StaticPod, m.Etcd.Service = false, true
		s.Config.Etcd = config.Etcd{External: &config.ExternalEtcd{Endpoints: []string{"https://10.0.0.11:2379"}}}
		s.set("ClusterConfiguration", "etcd: {local: {}}")
		s.showPlan().exits(faults.CodeUnsafe, "etcd would have no quorum while it restarts", "--allow-outage")
		s.in.AllowOutage = true
		s.showPlan().exits(0, "etcd move in --config - --allow-outage")
	})
}

// However long its checks take, an unfit control plane keeps the cluster from being created. A worker never does.
func TestUnfitHostAtCreation(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Minute} {
		for host, created := range map[string]bool{"cp-3": false, "worker-1": true} {
			simulate(t, "stacked", func(s *site) {
				began := time.Now()
				s.Before = func(m *clustertest.Machine, line string) error {
					if m.Hostname != host || !strings.HasPrefix(line, "hactl node prepare --role") {
						return nil
					}
					m.Busy = "slow"
					if time.Since(began) < delay {
						return nil
					}
					m.Busy = ""
					return faults.CodePreflight.Fault("its name server is on the loopback", nil)
				}
				s.apply().exits(faults.CodePreflight, "loopback")
				initialized := slices.ContainsFunc(s.Changes, func(c string) bool { return strings.HasPrefix(c, "cp-1: hactl init") })
				equal(t, fmt.Sprint("created, with ", host, " failing after ", delay), created, initialized)
			})
		}
	}
}
