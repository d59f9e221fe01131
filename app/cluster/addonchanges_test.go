package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// writeDeployments writes a manifest with the Deployments web-1 to web-N.
func (s *site) writeDeployments(file string, n, replicas int) {
	var text string
	for i := 1; i <= n; i++ {
		text += fmt.Sprintf("---\n{apiVersion: apps/v1, kind: Deployment, metadata: {name: web-%d}, spec: {replicas: %d}}\n", i, replicas)
	}
	s.writeLocal(file, text)
}

// Their pods could not start, so each of them would only run out of time.
func TestChartsWaitForAPodNetworkThatIsPostponed(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.writeLocal("pool.yaml", "{apiVersion: example.com/v1, kind: Pool, metadata: {name: pods}}")
		s.edit("podNetwork: flannel", "podNetwork: network")
		s.addChart("network", "manifests: [pool.yaml]")
		s.addChart("app", "")
		s.failOn("cp-1", "node chart network", errors.New("it does not start"))
		s.apply().exits(1, "it does not start")
		s.Before = nil
		s.plan().exits(0, "node chart network", "node chart app")

		s.Machines["cp-1"].Hinder = func(exchange string) error {
			if strings.Contains(exchange, "--filename") {
				return errors.New("a webhook does not answer")
			}
			return nil
		}
		s.plan().exits(1, "pool.yaml cannot be compared", "node chart network").lacks("node chart app")
	})
}

func TestDeadNodeLeavesBeforeADaemonSetIsUpgraded(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.addChart("agent", "values: {daemonSet: true, level: 1}")
		s.apply().exits(0)
		s.Machines["worker-2"].Broken, s.Nodes["worker-2"].Cordoned = true, true
		s.Nodes["worker-2"].Taints = []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule}}
		s.markAbsent("worker-2")
		s.edit("level: 1", "level: 2")
		s.apply().exits(0).ran("cp-1: node remove worker-2", "cp-1: node chart agent")
	})
}

func TestPlanCountsTheOverridesThatItDoesNotName(t *testing.T) {
	for name, c := range map[string]struct {
		isOwn bool
		says  []string
	}{
		"OwnObjects": {true, []string{"overrides: argocd has set spec.replicas", "overrides: 2 more changes"}},
		"Takeover":   {false, []string{"takeover", "argocd has set spec.replicas", "21 more such changes"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "single", func(s *site) {
				s.writeDeployments("web.yaml", 22, 1)
				s.set("Hosts", "manifests: [web.yaml]")
				s.apply().exits(0)
				for key, o := range s.Objects {
					o.EditedBy = "argocd"
					if !c.isOwn {
						o.Applied = ""
					}
					s.Objects[key] = o
				}
				s.writeDeployments("web.yaml", 22, 2)
				s.plan().exits(0, c.says...)
			})
		})
	}
}

func TestPlanNamesTheValuesOfAChartThatItOverrides(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.addChart("app", "values: {replicas: 1}")
		s.apply().exits(0)
		s.InstallRelease("kube-system/app", clustertest.Release{Version: "1.0.0", Values: `{"replicas":5}`})
		s.edit("replicas: 1", "replicas: 2")
		s.plan().exits(0, "overrides: another tool has set the values replicas").lacks("takeover")
	})
}

func TestOwnDaemonSetsRollPastABadWorker(t *testing.T) {
	const replaces = "upgrade node phase addon"
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		pods := nodeinfo.OutdatedPods{DaemonSet: "kube-proxy", Nodes: []string{"cp-2"}}
		outdated := s.amendStatus(func(status *health.Status) { status.OutdatedPods = []nodeinfo.OutdatedPods{pods} })
		s.planAmended(outdated).exits(0, "kube-proxy are outdated on cp-2", "Kubernetes is replacing them").lacks(replaces)
		pods.Stalled = true
		s.planAmended(outdated).exits(0, "kube-proxy are outdated on cp-2", replaces)
		s.powerOff("cp-3")
		s.planAmended(outdated).exits(faults.CodeFailed, "outdated pods has to wait").lacks(replaces)
	})
}

func TestPlanSaysThatACollisionKeepsNodeDNSOut(t *testing.T) {
	const leftOut = "the nodes get no DNS pods of their own"
	simulate(t, "stacked", func(s *site) {
		withNodeDNS(s)
		s.NodeDNS.Collisions = []nodeinfo.DNSCollision{{What: "the budget selects them", Effect: "drains hang", Command: "kubectl edit pdb"}}
		s.plan().exits(0, "the budget selects them").lacks(leftOut)
		s.NodeDNS.Installed = false
		s.plan().exits(0, "the budget selects them", leftOut)
	})
}

// chartCommands returns the last run's commands that have installed a chart.
func (s *site) chartCommands() []string {
	return slices.DeleteFunc(slices.Clone(s.Changes), func(change string) bool { return !strings.Contains(change, "node chart") })
}

func TestFieldsOfAChartReachItsUpgrade(t *testing.T) {
	for field, want := range map[string]string{
		"handOver: false": "",
		"timeout: 10m":    "--timeout 10m0s",
		"wait: false":     "--no-wait",
		"rollback: true":  "--allow-downgrade",
	} {
		simulate(t, "single", func(s *site) {
			s.addChart("app", field)
			s.apply().exits(0)
			s.writeLocal("app.tgz", string(packChart(s, "app", "2.0.0")))
			s.apply().exits(0)
			equal(s, "upgrades", 1, len(s.chartCommands()))
			_, flags, _ := strings.Cut(s.chartCommands()[0], "--values -")
			equal(s, "flags for "+field, want, strings.TrimSpace(flags))
		})
	}
}

func TestSummaryNamesAChartThatKeepsItsVersion(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.addChart("app", "values: {password: first}")
		s.apply().exits(0)
		s.writeLocal("app.tgz", string(packChart(s, "app", "1.0.0\ndescription: packed again")))
		s.plan().exits(0, "~ chart kube-system/app")
		s.edit("password: first", "password: hunter2")
		s.plan().exits(0, "~ values of chart kube-system/app", "password").lacks("hunter2")
	})
}

func TestPlanNamesOnlyItsOwnReleasesThatTheFileHasDropped(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.addChart("app", "")
		s.apply().exits(0)
		s.InstallRelease("kube-system/theirs", clustertest.Release{Version: "1.0.0", Values: "{}"})
		s.plan().exits(0).lacks("left over")

		s.addChart("broken", "values: {fails: helm}")
		s.apply().exits(1)
		s.file = withoutLine(s.file, "name: broken")
		s.plan().exits(0, "kube-system/broken has never worked", "helm uninstall broken").lacks("theirs")
	})
}

func TestManifestWaitsForWhatAChartStarts(t *testing.T) {
	for name, c := range map[string]struct {
		ofHosts, ofChart string
		startsIn         time.Duration
	}{
		"WebhookOfAnEarlierChart": {"manifests: [pool.yaml]", "", 30 * time.Second},
		"OperatorOfItsOwnChart":   {"", "manifests: [pool.yaml]", 4 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "single", func(s *site) {
				s.writeLocal("pool.yaml", "{apiVersion: example.com/v1, kind: Pool, metadata: {name: pods}}")
				s.edit("podNetwork: flannel", "podNetwork: network\n"+c.ofHosts)
				s.addChart("network", c.ofChart)
				var installed time.Time
				s.Before = func(_ *clustertest.Machine, line string) error {
					if strings.HasPrefix(line, "hactl node chart") {
						installed = time.Now()
					}
					if strings.HasPrefix(line, "kubectl apply") && time.Since(installed) < c.startsIn {
						return faults.CodeFailed.Fault("connection refused", nil)
					}
					return nil
				}
				s.apply().exits(0)
				equal(s, "objects", 1, len(s.Objects))
			})
		})
	}
}

func TestManifestOfAFailedChartIsNotApplied(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.writeDeployments("web.yaml", 1, 1)
		s.addChart("app", "manifests: [web.yaml], values: {fails: helm}")
		s.apply().exits(1, "helm cannot deploy")
		equal(s, "objects", "", keys(s.Objects))
	})
}

func TestPlanSaysThatNodesLackAPodNetwork(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.edit("podNetwork: flannel\n", "")
		s.apply().exits(0)
		s.plan().exits(0, "nodes need a pod network", "podNetwork")
	})
}

func TestNodesOutsideTheFileCountAgainstNodeDNS(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		withNodeDNS(s)
		s.NodeDNS.Installed = false
		s.planAmended(s.amendStatus(func(status *health.Status) {
			for i := range 50 {
				status.Nodes.Items = append(status.Nodes.Items, health.Node{Name: fmt.Sprint("cloud-", i), Ready: true, Version: "v1.37.1"})
			}
		})).exits(0, "no DNS pods of their own", "more than 50 nodes", "Nothing to do.")
	})
}

func TestPlanAnnouncesNoRemovalOfNodeDNSThatIsNotThere(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		withNodeDNS(s)
		s.NodeDNS.Installed = false
		s.edit("failover: fast\n", "")
		s.plan().exits(0, "failover").lacks(removesNodeDNS)
	})
}

func TestChartIsNamedOnlyWhenItsEndpointGoesAway(t *testing.T) {
	const warning = "the chart app has the previous endpoint in k8sServiceHost"
	simulate(t, "stacked", func(s *site) {
		s.addChart("app", "values: {k8sServiceHost: 10.0.0.100}")
		s.apply().exits(0)
		s.plan().exits(0).lacks(warning)
		s.edit("10.0.0.100:16443", "10.0.0.101:16443")
		s.edit("10.0.0.100/24", "10.0.0.101/24")
		s.plan().exits(0, warning)
	})
}
