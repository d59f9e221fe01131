package summary_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/summary"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

const file = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.1
controlPlaneEndpoint: 10.0.0.100:6443
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
hosts:
- {name: worker-1, address: 10.0.0.21}
- {name: worker-2, address: 10.0.0.22}
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: lb-1, address: 10.0.0.31, role: load-balancer}
`

// summarized returns a plan for a cluster that works, and that worker-2 and cp-2 have yet to join.
func summarized(t *testing.T, intent view.Intent, stages ...step.Stage) *step.Plan {
	t.Helper()
	s, err := spec.Load("cluster.yaml", ".", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	state := &view.State{
		Hosts: map[string]*view.HostState{}, API: survival.Verdict{Answer: survival.Yes},
		Cluster: &view.Cluster{Status: &health.Status{Report: &health.Report{}}},
	}
	roles := map[string]nodeinfo.Role{"cp-1": nodeinfo.ControlPlane, "cp-2": nodeinfo.None, "worker-1": nodeinfo.Worker, "worker-2": nodeinfo.None}
	for name, role := range roles {
		state.Hosts[name] = &view.HostState{Facts: nodeinfo.Facts{Role: role}}
	}
	balancer := &view.HostState{}
	balancer.Role = nodeinfo.None
	balancer.LoadBalancer.Installed = true
	state.Hosts["lb-1"] = balancer
	p := &step.Plan{Stages: stages}
	summary.Add(p, view.New(s, state, intent, view.Consent{}), "")
	return p
}

// doing returns a stage with one step.
func doing(stage step.Stage, host string, effects ...step.Declaration) step.Stage {
	stage.Tasks = []step.Task{{Host: host, Steps: []step.Step{step.Step{Host: host}.Also(effects...)}}}
	return stage
}

func TestEmptyPlanHasNoSummary(t *testing.T) {
	if p := summarized(t, view.Converge); p.Cost != nil || len(p.Changes) > 0 {
		t.Errorf("got %+v and %+v", p.Changes, p.Cost)
	}
}

func TestEachNewHostHasOneLine(t *testing.T) {
	p := summarized(t, view.Converge, doing(step.Stage{}, "worker-2", step.AddsNode), doing(step.Stage{}, "cp-2", step.AddsNode, step.AddsMember))
	want := []step.Change{
		{Kind: step.Adds, What: "cp-2", To: "control-plane, 10.0.0.12"},
		{Kind: step.Adds, What: "worker-2", To: "worker, 10.0.0.22"},
	}
	if diff := cmp.Diff(want, p.Changes); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestMaintenanceListsTheStagesThatAreItsPurpose(t *testing.T) {
	p := summarized(t, view.Maintain,
		doing(step.Stage{Name: "prepare", Prepares: true}, "cp-1", step.WritesFiles),
		doing(step.Stage{Name: "renew", Summary: "the certificates"}, "cp-1", step.WritesFiles),
		doing(step.Stage{Name: "reboot"}, "worker-1", step.Reboots),
		doing(step.Stage{Name: "wait"}, "cp-1", step.Reads),
		doing(step.Stage{Name: "delete token", OnFailure: step.CleanUp}, "cp-1", step.WritesObjects))
	want := []step.Change{step.Altered("the certificates", "", "").On("cp-1"), step.Altered("reboot", "", "").On("worker-1")}
	if diff := cmp.Diff(want, p.Changes); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestCostNamesEachRunningHostOnce(t *testing.T) {
	p := summarized(t, view.Converge,
		doing(step.Stage{}, "cp-2", step.AddsNode, step.Restarts),
		doing(step.Stage{}, "cp-1", step.Restarts), doing(step.Stage{}, "cp-1", step.Restarts),
		doing(step.Stage{}, "worker-1", step.EvictsPods, step.Restarts, step.Reboots))
	want := &step.Cost{Restarts: []string{"cp-1"}, Reboots: []string{"worker-1"}, Drains: []string{"worker-1"}, API: step.Available}
	if diff := cmp.Diff(want, p.Cost); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestResetListsEachHostThatGoesAndRestartsNone(t *testing.T) {
	p := summarized(t, view.Destroy, doing(step.Stage{}, "cp-1", step.RemovesNode), doing(step.Stage{}, "lb-1", step.Stops))
	want := []step.Change{
		{Kind: step.Removes, What: "lb-1", From: "load-balancer, 10.0.0.31"},
		{Kind: step.Removes, What: "cp-1", From: "control-plane, 10.0.0.11"},
	}
	if diff := cmp.Diff(want, p.Changes); diff != "" {
		t.Errorf("changes: -want +got\n%s", diff)
	}
	if diff := cmp.Diff(&step.Cost{API: step.Destroyed}, p.Cost); diff != "" {
		t.Errorf("cost: -want +got\n%s", diff)
	}
}
