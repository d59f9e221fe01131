package cluster_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
)

func TestTaintOfAnUnrecordedControlPlaneIsNamedButStays(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.LabelRecord = ""
		s.edit("name: cp-2,", "name: cp-2, nodeRegistration: {taints: []},")
		s.apply().exits(0, "cp-2 has the taint node-role.kubernetes.io/control-plane", "runPodsOnControlPlanes: true").
			lacks("cp-1 has the taint").neverRan("kubectl taint")
	})
}

func TestKeptLabelsStayWithoutTheirLines(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "roles: {worker: {labels: {tier: gold}}}")
		s.apply().exits(0)
		s.edit("roles: {worker: {labels: {tier: gold}}}", "keep: [labels-and-taints]")
		s.apply().exits(0)
		equal(s, "label", "gold", s.Nodes["worker-1"].Labels["tier"])
	})
}

func TestLabelOfAWorkerThatMissedARunIsStillTheFiles(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(2)
		s.set("Hosts", "roles: {worker: {labels: {tier: gold}}}")
		s.apply().exits(0)
		s.edit("tier: gold", "disk: fast")
		s.in.Limit = []string{"worker-2"}
		s.apply().exits(0)
		s.in.Limit = nil
		s.apply().exits(0)
		equal(s, "labels", map[string]string{"disk": "fast"}, s.Nodes["worker-1"].Labels)
	})
}

func TestPlanSaysWhatLabelsAndTaintsDo(t *testing.T) {
	for want, change := range map[string]func(*site){
		"+ label disk=fast":                  func(s *site) { s.edit("tier: gold", "tier: gold, disk: fast") },
		"- label tier":                       func(s *site) { s.edit("tier: gold", "") },
		"NoExecute deletes the pods":         func(s *site) { s.edit("NoSchedule", "NoExecute") },
		"has set the label tier of worker-1": func(s *site) { s.Nodes["worker-1"].Labels["tier"] = "lead" },
		"has set the taint gpu":              func(s *site) { s.Nodes["worker-1"].Taints[0].Value = "other" },
	} {
		t.Run(want, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.set("Hosts", "roles: {worker: {labels: {tier: gold}, taints: [{key: gpu, effect: NoSchedule}]}}")
				s.apply().exits(0)
				change(s)
				s.plan().exits(0, want)
			})
		})
	}
}

// A kubelet registers its Node some time after the join, and kubectl cannot label it before.
func TestNewNodeIsAwaitedBeforeItIsLabeled(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.add("worker-2", "worker")
		s.edit("name: worker-2,", "name: worker-2, labels: {tier: gold},")
		s.After = func(change string) {
			if strings.HasPrefix(change, "worker-2: hactl join") {
				node, joined := s.Nodes["worker-2"], time.Now()
				delete(s.Nodes, "worker-2")
				s.Before = func(*clustertest.Machine, string) error {
					if time.Since(joined) > 10*time.Second {
						s.Nodes["worker-2"] = node
					}
					return nil
				}
			}
		}
		s.apply().exits(0)
		equal(s, "label", "gold", s.Nodes["worker-2"].Labels["tier"])
	})
}

// The plan can say whose label it overrides only for the Nodes whose managers are read.
func TestOnlyANodeWithAnotherValueIsContested(t *testing.T) {
	s := newSite(t, "stacked")
	s.addWorkers(3)
	s.set("Hosts", "roles: {worker: {labels: {tier: gold}}}")
	labeled := func(key, value string) corev1.Node {
		return corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{key: value}}}
	}
	nodes := map[string]corev1.Node{
		"cp-1": labeled("tier", "lead"), "worker-1": labeled("tier", "gold"), "worker-2": labeled("tier", "lead"), "worker-3": labeled("disk", "fast"),
	}
	equal(t, "contested", []string{"worker-2"}, plan.ContestedNodes(s.input().Spec, &view.Cluster{Nodes: nodes}))
}
