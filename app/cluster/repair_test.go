package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	sharedCert = "/etc/kubernetes/pki/ca.crt"
	sharedKey  = "/etc/kubernetes/pki/ca.key"
	kubeletPEM = "/var/lib/kubelet/pki/kubelet-client-current.pem"
)

func lostFile(file string, remedy nodeinfo.Remedy) nodeinfo.Damage {
	return nodeinfo.Damage{
		Kind: nodeinfo.KindFile, Thing: file, Condition: nodeinfo.Missing, Remedies: []nodeinfo.Remedy{remedy},
		Fix: faults.Words("bring it back by hand"),
	}
}

func lostObject(title, addon string) nodeinfo.Damage {
	d := lostFile(title, nodeinfo.Write)
	d.Kind, d.Addon = nodeinfo.KindObject, addon
	return d
}

// damageable runs a test on a new cluster whose control planes have the CA.
func damageable(t *testing.T, test func(*site)) {
	t.Helper()
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			m := s.Machines[name]
			m.Shared, m.Disk[sharedCert], m.Disk[sharedKey] = []string{sharedCert, sharedKey}, "the certificate", "the key"
			m.Disk[clustertest.KubeconfigFile] = "clusters: [{name: a, cluster: {server: 'https://endpoint'}}]"
		}
		test(s)
	})
}

func (s *site) damage(name string, damage ...nodeinfo.Damage) { s.Machines[name].Damage = damage }

func (s *site) spoilMember(name string) {
	s.Machines[name].MemberDown = true
	s.damage(name, nodeinfo.Damage{
		Kind: nodeinfo.KindEtcdData, Thing: "the data of its etcd member", Condition: nodeinfo.Corrupt,
		Evidence: []string{"db has no valid header"}, Remedies: []nodeinfo.Remedy{nodeinfo.Rebuild},
	})
}

func (s *site) repairWith(in cluster.Input, dryRun bool) outcome {
	return s.saw(cluster.Repair(s.Context(), in, dryRun))
}

func (s *site) repair() outcome { return s.repairWith(s.input(), false) }

func (s *site) diagnose() outcome { return s.saw(cluster.Status(s.Context(), s.input())) }

func (o outcome) lacks(texts ...string) outcome {
	o.Helper()
	for _, text := range texts {
		if strings.Contains(o.text, text) {
			o.Fatalf("%q is in:\n%s", text, o.text)
		}
	}
	return o
}

func TestRepairLeavesHealthyAndSlowClustersAlone(t *testing.T) {
	damageable(t, func(s *site) {
		s.Checked = nil
		s.repair().exits(0, "Found no damage, and changed nothing.").unchanged()
		equal(s, "checks", 1, len(s.Checked))
		s.Slow = true
		s.repair().exits(0).unchanged()
	})
}

func TestNoCommandCallsDamageFine(t *testing.T) {
	damageable(t, func(s *site) {
		s.damage("worker-1", lostFile("/var/lib/kubelet/config.yaml", nodeinfo.Write))
		s.Damage = []nodeinfo.Damage{lostObject("Deployment kube-system/coredns", "coredns")}
		named := []string{"worker-1: /var/lib/kubelet/config.yaml is missing", "kube-system/coredns is missing", "hactl cluster repair"}
		s.diagnose().exits(1, named...).lacks("Nothing needs attention")
		s.apply().exits(1, named...).lacks("Nothing to do").unchanged()
		s.saw(cluster.Plan(s.Context(), s.input())).exits(1, named...)
		s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(1, named...).lacks("Done.")

		s.repairWith(s.input(), true).exits(1, "plan   write it again", "hactl node repair").unchanged()
		declining := s.input()
		declining.Confirm = func(context.Context, *cluster.Result) error { return errors.New("no") }
		s.repairWith(declining, false).exits(1).unchanged()

		s.repair().exits(0, "fixed: worker-1", "fixed: Deployment").
			ran("cp-1: node repair --yes --scope cluster", "worker-1: node repair --yes --scope host")
		s.neverRan("cp-2")
		s.diagnose().exits(0)
		s.apply().exits(0, "Nothing to do")
	})
}

func TestRepairCopiesASharedKey(t *testing.T) {
	damageable(t, func(s *site) {
		s.Machines["cp-1"].Shared, s.Machines["cp-1"].Disk[sharedKey] = []string{sharedCert}, ""
		s.damage("cp-1", lostFile(sharedKey, nodeinfo.Copy))
		s.repair().exits(0)
		equal(s, "key", "the key", s.Machines["cp-1"].Disk[sharedKey])

		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.Machines[name].Shared = []string{sharedCert}
			s.damage(name, lostFile(sharedKey, nodeinfo.Copy))
		}
		s.diagnose().exits(1, "bring it back by hand").lacks("hactl cluster repair")
		s.repair().exits(1, "left to you: cp-3: "+sharedKey, "bring it back by hand").unchanged()
	})
}

func TestWorkerGetsOnlyItsOwnCredentials(t *testing.T) {
	damageable(t, func(s *site) {
		foreign := lostFile(kubeletPEM, nodeinfo.Lend)
		foreign.Node = "cp-2"
		s.Machines["worker-1"].Shared = []string{sharedKey}
		s.damage("worker-1", foreign, lostFile(sharedKey, nodeinfo.Copy), lostFile(sharedCert, nodeinfo.Copy), lostFile("/etc/shadow", nodeinfo.Copy),
			lostFile("/etc/kubernetes/pki/apiserver-etcd-client.key", nodeinfo.EtcdClient))
		s.repair().exits(1, "fixed: worker-1: "+kubeletPEM, "fixed: worker-1: "+sharedCert, "left to you: worker-1: "+sharedKey)
		calls := ""
		for _, argv := range s.Calls {
			calls += strings.Join(argv, " ") + "\n"
		}
		equal(s, "loans", 1, strings.Count(calls, "kubeconfig user"))
		equal(s, "own loans", 1, strings.Count(calls, "--client-name system:node:worker-1 "))
		equal(s, "secrets read", false, strings.Contains(calls, "cat "+sharedKey) || strings.Contains(calls, "/etc/shadow"))

		s.damage("worker-1", foreign)
		delete(s.Nodes, "worker-1")
		s.repair().exits(1, "is not a node of the cluster").unchanged()
	})
}

func TestRepairRefusesAnotherClustersHosts(t *testing.T) {
	damageable(t, func(s *site) {
		s.damage("worker-1", lostFile(kubeletPEM, nodeinfo.Lend))
		s.Machines["worker-1"].CACertHash = "sha256:other"
		s.repair().exits(1, "it belongs to another cluster").unchanged()
		s.damage("cp-2", lostFile(sharedKey, nodeinfo.Copy))
		s.Machines["cp-2"].CACertHash = "sha256:other"
		s.repair().exits(5, "the hosts belong to different clusters").unchanged()
	})
}

func TestRepairWorksWithoutTheAPI(t *testing.T) {
	damageable(t, func(s *site) {
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.Machines[name].Expired = true
			s.damage(name, lostFile("/etc/kubernetes/pki/etcd/peer.crt", nodeinfo.Issue))
		}
		s.damage("worker-1", lostFile(kubeletPEM, nodeinfo.Lend))
		s.Damage = []nodeinfo.Damage{lostObject("ConfigMap kube-system/kubeadm-config", "")}
		s.apply().exits(5, "cp-2: /etc/kubernetes/pki/etcd/peer.crt is missing", "hactl cluster repair").lacks("recover")
		s.repair().exits(0).ran("cp-1: node repair", "cp-3: node repair", "cp-1: node repair --yes --scope cluster", "worker-1: node repair")
	})
}

func TestExpiredClusterIsSentToRenew(t *testing.T) {
	damageable(t, func(s *site) {
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.Machines[name].Expired = true
			for i := range 11 {
				expired := lostFile(fmt.Sprintf("/etc/kubernetes/pki/%d.crt", i), nodeinfo.Issue)
				expired.Condition = nodeinfo.Expired
				s.damage(name, append(s.Machines[name].Damage, expired)...)
			}
		}
		s.damage("worker-1", lostFile(kubeletPEM, nodeinfo.Lend))
		s.apply().exits(5, "hactl cluster renew all", "cp-3: /etc/kubernetes/pki/0.crt has expired",
			"11 certificates of this host", "worker-1: "+kubeletPEM, "hactl cluster repair").lacks("/1.crt")
	})
}

func TestLongListOfDamageSaysWhatItLeavesOut(t *testing.T) {
	damageable(t, func(s *site) {
		var lost []nodeinfo.Damage
		for i := range 23 {
			lost = append(lost, lostFile(fmt.Sprintf("/etc/kubernetes/pki/%d.crt", i), nodeinfo.Issue))
		}
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.Machines[name].Expired = true
		}
		s.damage("cp-1", lost...)
		s.apply().exits(5, "and 3 more, which hactl cluster status lists")
	})
}

func TestRepairGivesUpOnWhatStays(t *testing.T) {
	damageable(t, func(s *site) {
		s.Machines["worker-1"].BeyondRepair = true
		s.damage("worker-1", lostFile("/usr/local/bin/kubelet", nodeinfo.Download))
		s.repair().exits(1, "left to you: worker-1: /usr/local/bin/kubelet is missing", "bring it back by hand")
		equal(s, "attempts", 1, len(s.Changes))
	})
}

func TestRepairHandsOverADeadMachine(t *testing.T) {
	damageable(t, func(s *site) {
		s.Machines["cp-3"].Off = true
		s.damage("worker-1", lostFile("/var/lib/kubelet/config.yaml", nodeinfo.Write))
		s.repair().exits(1, "fixed: worker-1", "left to you: cp-3 does not answer", "hactl cluster apply --lost cp-3")
	})
}

func TestDamagedMembers(t *testing.T) {
	damageable(t, func(s *site) {
		s.spoilMember("cp-1")
		s.recover(cluster.Snapshot{}).exits(5, "can get its data from the others", "hactl cluster repair").unchanged()
		s.repair().exits(0).ran("cp-1: node repair")

		s.spoilMember("cp-1")
		s.spoilMember("cp-2")
		s.repair().exits(1, "etcd has lost its quorum; members with intact data: cp-3", "fix    hactl cluster recover\n").unchanged()
		s.spoilMember("cp-3")
		s.repair().exits(1, "hactl cluster recover --snapshot FILE").unchanged()
		s.recover(cluster.Snapshot{}).exits(5, "the data of every member that answers is damaged", "db has no valid header").unchanged()

		s.Machines["cp-3"].MemberDown, s.Machines["cp-3"].Damage = false, nil
		s.Machines["cp-3"].Etcd.Index = 7
		s.Machines["cp-1"].Etcd.Index = 9
		s.recover(cluster.Snapshot{}).ran("cp-3: recover --yes", "cp-1: reset", "cp-1: join")
	})
}

func TestAddonThatTheFileDisablesStaysAway(t *testing.T) {
	damageable(t, func(s *site) {
		s.set("ClusterConfiguration", "dns: {disabled: true}")
		s.Damage = []nodeinfo.Damage{lostObject("Deployment kube-system/coredns", "coredns")}
		s.repair().exits(0).unchanged()
	})
}

func TestRepairRestoresTheFilesLabels(t *testing.T) {
	damageable(t, func(s *site) {
		s.edit("name: worker-1,", "name: worker-1, labels: {disk: fast},")
		s.apply().exits(0)
		delete(s.Nodes["worker-1"].Labels, "disk")
		s.diagnose().exits(1, "Node worker-1 lacks labels or taints", "disk=fast")
		s.repair().exits(0)
		equal(s, "label", "fast", s.Nodes["worker-1"].Labels["disk"])
	})
}

func TestEmptiedMachinesJoinAgain(t *testing.T) {
	damageable(t, func(s *site) {
		s.Nodes["worker-1"].Labels = map[string]string{"team": "shop"}
		s.wipe("worker-1")
		s.Machines["worker-1"].Disk[clustertest.IdentityKey] = "the key"
		s.diagnose().exits(1, "worker-1: everything that made it a node is missing", "hactl cluster repair")
		s.repair().exits(0, "fixed: worker-1").ran("worker-1: node prepare", "worker-1: join")
		s.neverRan("token create")
		equal(s, "label", "shop", s.Nodes["worker-1"].Labels["team"])

		s.wipe("worker-1")
		s.wipe("cp-3")
		s.repair().exits(0, "fixed: cp-3", "fixed: worker-1").
			ran("cp-1: node remove cp-3", "cp-1: node remove worker-1", "cp-3: join", "cp-1: token delete", "worker-1: join")
		s.apply().exits(0, "Nothing to do")
	})
}

func TestStrictClusterLeavesAnEmptiedWorkerToTheUser(t *testing.T) {
	damageable(t, func(s *site) {
		s.set("HighAvailability", "nodeIdentity: strict")
		s.apply().exits(0)
		s.wipe("worker-1")
		s.repair().exits(1, "hactl cluster apply --lost worker-1").unchanged()
		s.in.Lost = []string{"worker-1"}
		s.apply().exits(0)
	})
}
