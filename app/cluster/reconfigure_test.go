package cluster_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health/check"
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
		s.apply().exits(faults.CodeFailed, "power cut")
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
		s.apply().exits(faults.CodeFailed, "stops halfway", "does not reach worker-1", "run: hactl node refresh").
			lacks("hactl cluster ssh HOST") // that knows only the hosts of the file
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
			s.plan().exits(0, "endpoint set 10.0.0.101:16443", flag)
		})
	}
}

func TestWiderPodRangeMustNotContainAHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("10.0.0.21", "10.245.0.21")
		s.apply().exits(0)
		s.set("ClusterConfiguration", "networking: {podSubnet: 10.244.0.0/15}")
		s.apply().exits(faults.CodeUnsafe, "worker-1", "10.244.0.0/15 contains its address").unchanged()
	})
}

func TestWiderPodRangeWaitsForAllControlPlanes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.powerOff("cp-3")
		s.set("ClusterConfiguration", "networking: {podSubnet: 10.244.0.0/15}")
		s.apply().exits(faults.CodeFailed, "the wider pod range has to wait", "cp-3").unchanged()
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

func TestRestartsWaitForASilentControlPlane(t *testing.T) {
	for name, change := range map[string]func(*site){
		"RestOfARollout": func(s *site) { s.Nodes["worker-1"].Outdated = true },
		"HostSettings":   func(s *site) { s.set("Hosts", "sysctls: {vm.swappiness: 1}") },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				s.powerOff("cp-3")
				change(s)
				s.apply().exits(faults.CodeFailed, "has to wait", "no answer from cp-3").unchanged()
			})
		})
	}
}

func TestSummaryShowsNewValuesUnlessTheyAreSecret(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: oidc-issuer-url, value: 'https://robot:hunter2@id.example.com'}]}")
		s.edit("name: worker-1,", "name: worker-1, nodeRegistration: {kubeletExtraArgs: [{name: v, value: '4'}]},")
		s.plan().exits(0, "oidc-issuer-url", "→ --v=4").lacks("hunter2")
	})
}

func TestPlanNamesWhatKeepLeavesAlone(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		s.set("Hosts", "keep: [sysctls]")
		s.plan().exits(0, "because of keep", "new hosts do not get them: sysctls")
	})
}

func TestKubeletGetsNoFlagWithWhichItCannotStart(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "sysctls: {vm.swappiness: 1}")
		s.apply().exits(0)
		s.edit("name: worker-1,", "name: worker-1, nodeRegistration: {kubeletExtraArgs: [{name: node-labels, value: node-role.kubernetes.io/db=}]},")
		s.apply().exits(faults.CodeFailed, "worker-1 keeps its settings", "does not start with the label")
		equal(s, "the kubelet's flags", nil, s.Machines["worker-1"].Settings.KubeletFlags)
	})
}

func TestHarmfulSettingReachesOneControlPlaneIfThereIsNoWorker(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.file = withoutLine(s.file, "name: worker-1")
		s.apply().exits(0)
		s.set("Hosts", "sysctls: {vm.swappiness: 1}")
		s.After = func(change string) {
			if host, _, found := strings.Cut(change, ": hactl node configure"); found {
				s.Machines[host].Breaks = check.DNS
			}
		}
		s.apply().exits(faults.CodeFailed).ran("cp-1: node configure")
		s.neverRan("cp-2: hactl node configure")
	})
}

func TestFileThatTheOnlyAPIServerReadsNeedsAnOutage(t *testing.T) {
	const file = "/etc/audit.yaml"
	simulate(t, "single", func(s *site) {
		s.writeLocal("audit.yaml", "old")
		s.set("Hosts", "files: [{from: audit.yaml, to: "+file+"}]")
		s.apply().exits(0)
		s.Machines["cp-1"].Readers = map[string][]string{file: {"kube-apiserver"}}
		s.writeLocal("audit.yaml", "new")
		s.apply().exits(faults.CodeUnsafe, "--allow-outage").unchanged()
		s.in.AllowOutage = true
		s.apply().exits(0)
		equal(s, "the file", "new", s.Machines["cp-1"].Disk[file])
	})
}

func TestContainerdOfANewHostReadsItsFileBeforeTheJoin(t *testing.T) {
	const file = "/etc/containerd/conf.d/gpu.toml"
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		s.Install("worker-1", "10.0.0.21")
		s.Machines["worker-1"].Readers = map[string][]string{file: {"containerd"}}
		s.file += "- {name: worker-1, address: 10.0.0.21}\n"
		s.writeLocal("gpu.toml", "version = 3")
		s.set("Hosts", "files: [{from: gpu.toml, to: "+file+", role: worker}]")
		s.apply().exits(0).ran("worker-1: node reload", "worker-1: join")
	})
}

// Otherwise the address could move to a control plane that has yet to restart, and then move again.
func TestHolderOfKubeVIPRestartsLast(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		s.LeaseHolder = "cp-1"
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: v, value: '2'}]}")
		s.apply().exits(0).ran("cp-2: apply", "cp-3: node refresh", "cp-1: node refresh")
	})
}

func TestPlanSaysWhichUpdateDrainsAndWhichCannotBeDone(t *testing.T) {
	const drains = "is drained for another minor version"
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "software: {runc: v1.4.1}")
		s.apply().exits(0)
		s.edit("v1.4.1", "v1.4.2")
		s.plan().exits(0, "runc=v1.4.2").lacks(drains)
		s.edit("v1.4.2", "v1.5.2")
		s.plan().exits(0, drains)
		delete(s.Machines["worker-1"].Software, nodeinfo.Runc) // as with CRI-O and crun
		s.plan().exits(faults.CodeFailed, "worker-1 cannot get runc v1.5.2")
	})
}

func TestSummaryNamesTheLoadBalancersThatGetAnotherServer(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.plan().exits(0).lacks("~ load balancer")
		s.apply().exits(0)
		s.add("cp-4", "control-plane")
		s.plan().exits(0, "~ load balancer")
	})
}

func TestUnknownRouterIDIsNoOtherGroup(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Machines["lb-2"].LoadBalancer.RouterID = 0
		s.diagnose().exits(0).lacks("router ID")
	})
}

func TestFirewallOpensThePortOfFlannel(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.input()
		s.Machines["worker-1"].Firewall, s.Machines["worker-1"].Closed = "ufw", []firewall.Opening{firewall.Flannel}
		s.apply().exits(0)
		opensPort := func(change string) bool {
			return strings.HasPrefix(change, "worker-1: hactl node prepare phase firewall") && strings.Contains(change, "--pod-network flannel")
		}
		equal(s, "the port is opened", true, slices.ContainsFunc(s.Changes, opensPort))
	})
}
