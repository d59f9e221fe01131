package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (s *site) reboot(o cluster.RebootOptions) outcome {
	return s.saw(cluster.Reboot(s.Context(), s.input(), o))
}

func (s *site) recover(from cluster.Snapshot) outcome {
	return s.saw(cluster.Recover(s.Context(), s.input(), from))
}

func TestInterruptedRebootBootsEachHostOnce(t *testing.T) {
	for point := 1; point <= 18; point += 3 {
		simulate(t, "external-etcd", func(s *site) {
			s.apply().exits(0)
			o := cluster.RebootOptions{BootedBefore: time.Now(), Run: "apt-get -y upgrade"}
			s.interruptAt(point, s.powerOffOperator)
			s.reboot(o).exits(1, "--booted-before "+o.BootedBefore.UTC().Format(time.RFC3339))
			s.reboot(o).exits(0).allRun("v1.37.1")
			for name, m := range s.Machines {
				equal(s, "boots of "+name, 1, m.Boots)
				equal(s, "down at once", 1, s.MostDown[m.Role])
			}
		})
	}
}

func TestHostThatStaysOffEndsTheReboot(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-2"].RebootRequired, s.Machines["cp-3"].RebootRequired = true, true
		s.Machines["cp-2"].StaysOff = true
		o := cluster.RebootOptions{BootedBefore: time.Now(), IfNeeded: true}
		s.reboot(o).exits(4, "cp-2: node reboot: it has not come back")
		s.ran("cp-2: node drain cp-2", "cp-2: node reboot")
		equal(s, "commands", 2, len(s.Changes))
		s.reboot(o).exits(1, "the reboot has to wait").unchanged()
	})
}

// loseThreeOfFive leaves cp-4, and cp-5 with a shorter log of a later term.
func (s *site) loseThreeOfFive() {
	s.add("cp-4", "control-plane")
	s.add("cp-5", "control-plane")
	s.apply().exits(0)
	s.recover(cluster.Snapshot{}).exits(5, "nothing to recover").unchanged()
	s.Machines["cp-1"].Off = true
	s.wipe("cp-2")
	s.wipe("cp-3")
	s.Machines["cp-5"].Etcd.Term, s.Machines["cp-5"].Etcd.Index = 3, 90
	s.recover(cluster.Snapshot{}).exits(5, "--lost cp-1").unchanged()
	s.in.Lost = []string{"cp-1"}
}

func TestRecoverKeepsTheLatestLog(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.loseThreeOfFive()
		s.recover(cluster.Snapshot{}).exits(0).ran("cp-4: node stop", "cp-5: recover --yes", "cp-4: reset", "cp-4: join")
		equal(s, "members", "cp-2 cp-3 cp-4 cp-5", keys(s.Members))
	})
}

func TestInterruptedRecoveryContinues(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.loseThreeOfFive()
		s.Before = func(_ *clustertest.Machine, line string) error {
			if line == "hactl recover --yes" {
				s.powerOffOperator()
			}
			return nil
		}
		s.recover(cluster.Snapshot{}).exits(1)
		s.apply().exits(5, "to finish a recovery").unchanged()
		s.recover(cluster.Snapshot{File: s.writeLocal("saved", "data")}).exits(5, "leave out --snapshot").unchanged()
		s.recover(cluster.Snapshot{}).exits(0).neverRan("hactl recover")
		equal(s, "members", "cp-2 cp-3 cp-4 cp-5", keys(s.Members))
	})
}

// The node's own recovery goes on without the operator, so the repeated command finds a quorum.
func TestRecoveryThatHasOutlivedItsOperatorIsFinished(t *testing.T) {
	for _, fromSnapshot := range []bool{false, true} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			from, members := cluster.Snapshot{}, "cp-1"
			if fromSnapshot {
				from = cluster.Snapshot{File: s.writeLocal("saved", "sealed with key"), KeyFlag: "--passphrase-file", Key: []byte("key")}
				members = "cp-1 cp-2 cp-3"
				for _, name := range strings.Fields(members) {
					s.wipe(name)
				}
			} else {
				s.Machines["cp-2"].Off, s.Machines["cp-3"].Off, s.in.Lost = true, true, []string{"cp-2", "cp-3"}
			}
			s.Before = func(_ *clustertest.Machine, line string) error {
				if strings.HasPrefix(line, "hactl recover --yes") {
					s.powerOffOperator()
				}
				return nil
			}
			s.recover(from).exits(1)
			s.Before, s.Checked = nil, nil
			s.recover(cluster.Snapshot{File: s.writeLocal("another", "other data")}).exits(5).unchanged()
			s.recover(from).exits(0, "an earlier run has recovered etcd").neverRan("hactl recover")
			equal(s, "members", members, keys(s.Members))
			equal(s, "checks", 1, len(s.Checked))
			equal(s, "files", clustertest.RenewalTimer+" "+clustertest.SnapshotTimer+" /usr/local/bin/hactl "+
				history.HistoryFile+" "+spec.RecordFile, keys(filesOf(s.Machines["cp-1"])))
			s.recover(from).exits(5, "the cluster has a quorum").unchanged()
		})
	}
}

func TestRecoverFromASnapshot(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		from := cluster.Snapshot{File: s.writeLocal("saved", "sealed with key"), KeyFlag: "--passphrase-file", Key: []byte("key")}
		s.wipe("cp-1")
		s.wipe("cp-2")
		s.recover(from).exits(5, "cp-3: it has data").unchanged()
		s.wipe("cp-3")
		from.Pins = []string{"sha256:ab"}
		s.recover(from).exits(0)
		equal(s, "a token that ends soon", true, strings.Contains(strings.Join(s.Changes, " "), "--token-ttl 10m0s"))
		equal(s, "pinned", true, strings.Contains(strings.Join(s.Changes, " "), "--ca-cert-hash sha256:ab"))
		equal(s, "files", clustertest.RenewalTimer+" "+clustertest.SnapshotTimer+" /usr/local/bin/hactl "+
			history.HistoryFile+" "+spec.RecordFile, keys(filesOf(s.Machines["cp-1"])))
		s.apply().exits(0, "Nothing to do")
	})
}

func TestRestoreChecksTheWorkers(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.apply().exits(0)
		from := cluster.Snapshot{File: s.writeLocal("saved", "sealed with key"), KeyFlag: "--passphrase-file", Key: []byte("key")}
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.wipe(name)
		}
		delete(s.Nodes, "worker-2") // it has joined after the snapshot
		s.recover(from).exits(0).ran("worker-2: renumber-pods", "worker-2: systemctl restart kubelet")
		equal(s, "the last check", "cp-1,cp-2,cp-3,worker-1,worker-2", s.Checked[len(s.Checked)-1])
	})
}

func TestRenewAfterExpiry(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd"} {
		simulate(t, example, func(s *site) {
			s.apply().exits(0)
			for _, m := range s.Machines {
				m.Expired = m.Role != nodeinfo.Worker
			}
			s.apply().exits(5, "hactl cluster renew").unchanged()
			s.recover(cluster.Snapshot{}).exits(5, "can regain its quorum").unchanged()
			s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(0)
			s.saw(cluster.Renew(s.Context(), s.input(), "ca")).exits(0).ran("cp-3: certs renew ca", "worker-1: certs renew ca")
		})
	}
}

func TestExpiredWorkerKeepsItsServer(t *testing.T) {
	const bootstrap, server = "/etc/kubernetes/bootstrap-kubelet.conf", "https://127.0.0.1:6443"
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.apply().exits(0)
		worker, lent := s.Machines["worker-1"], ""
		worker.Kubelet.Expired, worker.Kubelet.Server = true, server
		s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(1, "worker-1: on cp-1", "not a kubeconfig")
		s.Machines["cp-1"].Disk[clustertest.KubeconfigFile] = "clusters: [{name: a, cluster: {server: 'https://endpoint'}}]"
		const own = "/etc/kubernetes/kubelet.conf" // as a kubelet writes it from a loan
		worker.Disk[own] = "clusters: [{name: a, cluster: {server: '" + server + "'}}]"
		s.Before = func(*clustertest.Machine, string) error {
			lent += worker.Disk[bootstrap]
			return nil
		}
		s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(0).neverRan("worker-2")
		equal(s, "expired", false, worker.Kubelet.Expired)
		equal(s, "the server is kept", true, strings.Contains(lent, server))
		for _, kubeconfig := range []string{lent, worker.Disk[own]} {
			equal(s, "the name of the local balancer", true, strings.Contains(kubeconfig, "tls-server-name: "+config.ServerName))
		}
		equal(s, "what is left", "", worker.Disk[bootstrap])
	})
}

func TestWorkerThatStaysOffEndsAContinuedReboot(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.set("Hosts", "maxUnavailable: 3")
		s.apply().exits(0)
		s.Machines["worker-1"].StaysOff = true
		s.Machines["worker-3"].Off = true // not by a reboot
		o := cluster.RebootOptions{BootedBefore: time.Now()}
		s.reboot(o).exits(4, "worker-1: node reboot: it has not come back")
		s.reboot(o).exits(1, "worker-1 may not have come back").unchanged()
		s.Machines["worker-1"].Off = false
		s.reboot(o).exits(1, "worker-3 does not answer").ran("worker-1: node resume", "worker-2: node reboot")
	})
}

func TestEtcdHostThatIsALearnerJoinsFirst(t *testing.T) {
	for learner, other := range map[string]string{"etcd-4": "etcd-5", "etcd-5": "etcd-4"} {
		simulate(t, "external-etcd", func(s *site) {
			s.apply().exits(0)
			s.add("etcd-4", "etcd")
			s.add("etcd-5", "etcd")
			s.input() // installs the machines
			s.Learner, s.Machines[learner].Role = learner, nodeinfo.EtcdHost
			s.apply().exits(0).ran(learner+": etcd join", other+": etcd join")
			equal(s, "members", "etcd-1 etcd-2 etcd-3 etcd-4 etcd-5", keys(s.Members))
		})
	}
}

func TestEtcdHostsAreMaintained(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.add("etcd-4", "etcd")
		s.add("etcd-5", "etcd")
		s.apply().exits(0)
		s.saw(cluster.Renew(s.Context(), s.input(), "etcd-ca")).exits(0).
			ran("etcd-1: certs renew etcd-ca", "etcd-1: node reload", "etcd-5: node reload", "cp-3: node reload")
		s.recover(cluster.Snapshot{}).exits(5, "nothing to recover").unchanged()
		s.Machines["etcd-1"].Off = true
		s.wipe("etcd-2")
		s.wipe("etcd-3")
		s.Machines["etcd-5"].Etcd.Index++
		s.Machines["etcd-5"].EtcdVersion = "3.6.8"
		s.recover(cluster.Snapshot{}).exits(5, "--lost etcd-1").unchanged()
		s.in.Lost = []string{"etcd-1"}
		s.recover(cluster.Snapshot{File: s.writeLocal("saved", "")}).exits(2, "only from their own data").unchanged()
		s.Before = func(_ *clustertest.Machine, line string) error {
			if line == "hactl recover --yes" {
				s.powerOffOperator()
			}
			return nil
		}
		s.recover(cluster.Snapshot{}).exits(1).ran("etcd-4: node stop", "etcd-5: recover --yes")
		s.recover(cluster.Snapshot{}).exits(0).ran("etcd-4: systemctl disable", "etcd-4: etcd join")
		equal(s, "members", "etcd-2 etcd-3 etcd-4 etcd-5", keys(s.Members))
		s.wipe("etcd-1")
		equal(s, "etcd of a new member", s.Machines["etcd-5"].EtcdVersion, s.Machines["etcd-2"].EtcdVersion)
		s.apply().exits(0, "hactl cluster ssh HOST -- hactl etcd upgrade")
	})
}
