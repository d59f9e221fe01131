package cluster_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan/view"
)

func TestMoveCarriesTheSettingsOfEtcd(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		tuning := map[string]string{"quota-backend-bytes": "8589934592", "heartbeat-interval": "250"}
		s.createStacked()
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.Machines[name].EtcdTuning = tuning
		}
		s.apply().exits(0)
		for _, name := range newEtcdHosts {
			equal(s, "the settings of "+name, tuning, s.Machines[name].EtcdTuning)
		}

		s.retireEtcdHosts()
		s.apply().exits(5, "would lack", `{name: quota-backend-bytes, value: "8589934592"}`).unchanged()
		s.set("ClusterConfiguration", `etcd: {local: {extraArgs: [{name: heartbeat-interval, value: "250"}, {name: quota-backend-bytes, value: "4294967296"}]}}`)
		s.apply().exits(0)
		s.hasEtcd("cp-1 cp-2 cp-3")
	})
}

func TestEveryCertificateHasATimerAfterAMove(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("HighAvailability", "renewCertificates: true")
		s.createStacked()
		s.apply().exits(0)
		for _, name := range newEtcdHosts {
			equal(s, "the timer of "+name, "timer", s.Machines[name].Disk[clustertest.RenewalTimer])
		}
		equal(s, "the key that renews the API server's certificate", "key", s.Machines["cp-2"].Disk[view.EtcdCAKey])
		s.apply().exits(0).unchanged()

		s.add("cp-4", "control-plane")
		s.apply().exits(0)
		equal(s, "that key on a new control plane", "key", s.Machines["cp-4"].Disk[view.EtcdCAKey])

		s.set("Hosts", "metricsDir: /var/lib/metrics/")
		s.apply().exits(0)
		for _, name := range []string{"cp-1", "etcd-2", "worker-1"} {
			equal(s, "the flags on "+name, []string{"--metrics-dir=/var/lib/metrics"}, s.Machines[name].Renewal)
		}
		s.apply().exits(0).unchanged()

		s.retireEtcdHosts()
		s.apply().exits(0)
		equal(s, "the timer of a retired host", "", s.Machines["etcd-1"].Disk[clustertest.RenewalTimer])
	})
}

func TestNewWorkerGetsTheBalancerThatKubeProxyExpects(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.add("worker-8", "worker")
		s.apply().exits(0).neverRan("lb agent")
		s.ProxyServer = "https://127.0.0.1:6443"
		s.add("worker-9", "worker")
		s.apply().exits(0).ran("worker-9: join", "worker-9: lb agent install --bind-port 6443")
	})
}

func TestMoveInRemovesMembersWithOtherNames(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createStacked()
		s.apply().exits(0)
		for _, name := range newEtcdHosts {
			s.Machines[name].MemberName = strings.ReplaceAll(name, "-", "")
		}
		s.retireEtcdHosts()
		s.apply().exits(0).ran("cp-1: node remove etcd1", "cp-1: node remove etcd3")
		s.hasEtcd("cp-1 cp-2 cp-3")
	})
}

func TestMemberOfAnotherInstallerCounts(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithoutSnapshots()
		s.set("ClusterConfiguration", "etcd: {external: {endpoints: [https://10.0.0.11:2379, https://10.0.0.12:2379, https://10.0.0.13:2379]}}")
		s.Config.Etcd = s.input().Spec.Cluster.Etcd
		for i, name := range []string{"cp-1", "cp-2", "cp-3"} {
			m := s.Machines[name]
			m.MemberName, m.Etcd.Service, m.Etcd.StaticPod = fmt.Sprint("etcd", i+1), true, false
		}
		s.apply().exits(0).unchanged()

		s.Machines["cp-3"].MemberDown = true
		s.rebootAll().exits(5, "quorum").unchanged()
		s.Machines["cp-3"].MemberDown = false

		s.markAbsent("cp-3")
		s.apply().exits(5, "would keep its vote").unchanged()
	})
}
