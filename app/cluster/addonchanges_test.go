package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/internal/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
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
		"OwnObjects": {true, []string{"overrides: argocd has set spec.replicas", "2 more objects"}},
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
		s.planAmended(outdated).exits(phases.CodeFailed, "outdated pods has to wait").lacks(replaces)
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
