package cluster_test

import (
	"strings"
	"testing"
)

const (
	ownPeriod = "controllerManager: {extraArgs: [{name: node-monitor-grace-period, value: 30s}]}"
	fastFile  = "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nfailover: fast\n"
)

func TestOwnPeriodOutlastsFailover(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("ClusterConfiguration", ownPeriod)
		s.set("HighAvailability", "failover: fast")
		s.apply().exits(0)
		s.edit("failover: fast\n", "")
		s.plan().exits(0).lacks("node-monitor-grace-period")
		s.apply().exits(0)
	})
}

func TestOwnPeriodWinsWithEtcdHosts(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.set("ClusterConfiguration", ownPeriod)
		s.file += fastFile
		s.apply().exits(0)
		equal(s, "arguments of the controller manager", 1, len(s.Config.ControllerManager.ExtraArgs))
	})
}

func TestEtcdMovesInWithFailover(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.file += fastFile
		s.apply().exits(0)
		for _, host := range []string{"etcd-1", "etcd-2", "etcd-3"} {
			s.markAbsent(host)
		}
		s.apply().exits(0)
	})
}

func TestAllOwnValuesOutlastFailover(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("ClusterConfiguration", strings.Replace(ownPeriod, "]", ", {name: node-monitor-period, value: 2s}]", 1))
		s.file += "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nnodeLeaseDurationSeconds: 20\n"
		s.apply().exits(0)
		for _, edit := range [][2]string{{"kind: HighAvailability\n", "kind: HighAvailability\nfailover: fast\n"}, {"failover: fast\n", ""}} {
			s.edit(edit[0], edit[1])
			s.apply().exits(0)
			equal(s, "arguments of the controller manager", 2, len(s.Config.ControllerManager.ExtraArgs))
			equal(s, "the kubelets' Lease", 20, s.Config.Kubelet.NodeLeaseDurationSeconds)
		}
	})
}
