package cluster_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/phases"
)

func (s *site) setMaxPods(n int) {
	s.file += fmt.Sprintf("---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: %d\n", n)
}

// A short grace period would take the Node of a kubelet that still reports seldom for dead.
func TestGracePeriodShrinksAfterTheLastKubeletHasChanged(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("HighAvailability", "failover: fast")
		s.failOn("worker-1", "node refresh", errors.New("power cut"))
		s.apply().exits(phases.CodeFailed, "power cut")
		s.Before = nil
		s.apply().exits(0).ran("worker-1: node refresh", "cp-1: apply")
		equal(s, "arguments of the controller manager", 2, len(s.Config.ControllerManager.ExtraArgs))
	})
}

func TestGracePeriodWaitsForAKubeletOutsideTheFile(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.file = withoutLine(s.file, "name: worker-1")
		s.set("HighAvailability", "failover: fast")
		r, err := cluster.Apply(s.Context(), s.input())
		noError(s, err)
		equal(s, "exit code", phases.CodeFailed, r.Code())
		equal(s, "the worker is named", true, strings.Contains(fmt.Sprint(r.Skipped), "does not reach worker-1"))
		equal(s, "arguments of the controller manager", 0, len(s.Config.ControllerManager.ExtraArgs))

		s.Nodes["worker-1"].Outdated = false
		s.apply().exits(0)
		equal(s, "arguments after the refresh", 2, len(s.Config.ControllerManager.ExtraArgs))
	})
}

func TestPlanNamesWhoHasEditedAConfigMapThatItChanges(t *testing.T) {
	for name, c := range map[string]struct {
		configMap, key, manager string
		isNamed                 bool
	}{
		"Edited":       {"kubelet-config", "kubelet", "kubectl-edit", true},
		"Kubeadm":      {"kubelet-config", "kubelet", "kubeadm", false},
		"OtherSetting": {"kubeadm-config", "ClusterConfiguration", "kubectl-edit", false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "single", func(s *site) {
				s.apply().exits(0)
				s.setMaxPods(200)
				o := s.planAmended(amendment{"configmap/kubelet-config", func(string) string {
					const live = `"v1" "ConfigMap" [{"name": %q, "managedFields": [{"manager": %q, "fieldsV1": {"f:data": {"f:%s": {}}}}]}]`
					return fmt.Sprintf(live, c.configMap, c.manager, c.key)
				}}).exits(0, "maxPods")
				if c.isNamed {
					o.exits(0, "overrides: kubectl-edit has edited ConfigMap kube-system/kubelet-config")
				} else {
					o.lacks("overrides")
				}
			})
		})
	}
}

func TestPlanNamesTheNodesWhoseRangeIsTooSmallForMaxPods(t *testing.T) {
	specOfWorker := regexp.MustCompile(`("worker-1" \[.*?\] \[.*?\] )\{\}`)
	withRange := func(cidr string) amendment {
		return amendment{"nodes", func(output string) string {
			return specOfWorker.ReplaceAllString(output, `${1}{"podCIDRs": ["`+cidr+`"]}`)
		}}
	}
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.setMaxPods(200)
		s.planAmended(withRange("10.244.3.0/25")).exits(0, "ranges of worker-1 have fewer addresses than maxPods")
		s.planAmended(withRange("10.244.3.0/24")).exits(0).lacks("fewer addresses")
	})
}

func TestNewVirtualAddressKeepsItsSettings(t *testing.T) {
	for setting, flag := range map[string]string{"interface: eth1": "--virtual-ip-interface eth1", "unicast: true": "--virtual-ip-unicast"} {
		simulate(t, "stacked", func(s *site) {
			s.edit("{virtualIP:", "{"+setting+", virtualIP:")
			s.apply().exits(0)
			s.edit("10.0.0.100", "10.0.0.101")
			s.plan().exits(0, "endpoint set 10.0.0.101:8443", flag)
		})
	}
}

func TestWiderPodRangeMustNotContainAHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("10.0.0.21", "10.245.0.21")
		s.apply().exits(0)
		s.set("ClusterConfiguration", "networking: {podSubnet: 10.244.0.0/15}")
		s.apply().exits(phases.CodeUnsafe, "worker-1", "10.244.0.0/15 contains its address").unchanged()
	})
}

func TestWiderPodRangeWaitsForAllControlPlanes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.powerOff("cp-3")
		s.set("ClusterConfiguration", "networking: {podSubnet: 10.244.0.0/15}")
		s.apply().exits(phases.CodeFailed, "the wider pod range has to wait", "cp-3").unchanged()
	})
}

func TestNewPatchFileComesWithTheCommandThatUsesIt(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("patch.yaml", "maxPods: 100")
		s.set("Hosts", "files: [{from: patch.yaml, to: /etc/patches/kubeletconfiguration.yaml, role: worker}]")
		s.file += "---\napiVersion: kubeadm.k8s.io/v1beta4\nkind: JoinConfiguration\npatches: {directory: /etc/patches}\n"
		s.apply().exits(0)
		s.writeLocal("patch.yaml", "maxPods: 120")
		s.apply().exits(0, "joined nodes keep their patches", "upgrade node --patches /etc/patches")
	})
}
