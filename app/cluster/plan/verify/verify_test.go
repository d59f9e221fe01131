package verify_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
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
- {name: lb-1, address: 10.0.0.98, role: load-balancer}
- {name: lb-2, address: 10.0.0.99, role: load-balancer}
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
- {name: worker-2, address: 10.0.0.22}
`

const caKey = "/etc/kubernetes/pki/ca.key"

// healthy returns the view of the file's cluster while everything works.
func healthy(t *testing.T) *view.View {
	s, err := spec.Load("cluster.yaml", ".", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	status := &health.Status{Report: &health.Report{}}
	status.APIServers.Items = []health.APIServer{{URL: "https://10.0.0.100:6443", State: health.OK}}
	state := &view.State{Hosts: map[string]*view.HostState{}, Cluster: &view.Cluster{Via: "cp-1", Status: status, Config: &s.Cluster}}
	for _, h := range s.Hosts {
		address := h.Address.String()
		f := &view.HostState{}
		f.Addresses = []string{address}
		state.Hosts[h.Name] = f
		if h.Role == spec.LoadBalancer {
			f.Role = nodeinfo.None
			f.LoadBalancer = nodeinfo.LoadBalancer{
				Installed: true, Running: true, Enabled: true, Port: 6443, VirtualIP: "10.0.0.100",
				Servers: []string{"cp-1=10.0.0.11:6443", "cp-2=10.0.0.12:6443", "cp-3=10.0.0.13:6443"},
			}
			continue
		}
		f.Role = nodeinfo.Role(h.Role)
		f.Kubelet.Running = "v1.37.1"
		node := health.Node{Name: h.Name, Address: address, Ready: true}
		if h.Role == spec.ControlPlane {
			node.Roles = []string{"control-plane"}
			f.Files = map[string]string{caKey: "a digest"}
			role := map[string]string{"cp-1": "leader"}[h.Name]
			status.Etcd.Members = append(status.Etcd.Members, health.Member{ID: h.Name, Name: h.Name, Address: address, Role: cmp.Or(role, "follower")})
			status.APIServers.Items = append(status.APIServers.Items, health.APIServer{Name: h.Name, URL: "https://" + address + ":6443", State: health.OK})
		}
		status.Nodes.Items = append(status.Nodes.Items, node)
	}
	return view.New(s, state, view.Converge, view.Consent{})
}

func on(host string, effects ...step.Declaration) step.Step {
	return step.Step{Host: host, Action: step.Run}.Also(effects...)
}

func write(host, path string) step.Step {
	s := on(host, step.WritesFiles).As(step.Write)
	s.Path = path
	return s
}

// planOf gives each step a stage of its own.
func planOf(v *view.View, steps []step.Step) *step.Plan {
	p := &step.Plan{}
	for _, s := range steps {
		role := v.Spec.Hosts[slices.IndexFunc(v.Spec.Hosts, func(h spec.Host) bool { return h.Name == s.Host })].Role
		p.Stages = append(p.Stages, step.Stage{Pace: step.Serial, Tasks: []step.Task{{Host: s.Host, Role: role, Steps: []step.Step{s}}}})
	}
	return p
}

func describe(found []*verify.Violation) (lines []string) {
	for _, v := range found {
		lines = append(lines, fmt.Sprintf("%s: %v", v.Host, v.Fault))
	}
	return lines
}

// Each bad plan is refused for its invariant alone, and a plan that differs from it in one point passes.
func TestPlansThatNoBuilderMade(t *testing.T) {
	type steps = []step.Step
	rehearse := on("cp-1", step.Rehearses)
	trial := on("cp-1", step.Reads).As(step.Try)
	gate := on("cp-1", step.Reads)
	gate.Gate = true
	deleteKey := func(host string) step.Step { return on(host, step.DeletesKey.Of(caKey)) }
	deleteData := on("cp-2", step.DeletesData)
	recoverEtcd := on("cp-1", step.RecoversEtcd)

	for name, c := range map[string]struct {
		invariant verify.Invariant
		situation func(*view.View)
		bad, good steps
		culprit   string
	}{
		"TwoMembersStop": {
			invariant: verify.Quorum, culprit: "cp-3",
			bad:  steps{on("cp-2", step.Stops), on("cp-3", step.Stops)},
			good: steps{on("cp-2", step.Stops), on("cp-2", step.Resumes), on("cp-3", step.Stops)},
		},
		"MemberPausesWhileAnotherIsDown": {
			invariant: verify.Quorum, culprit: "cp-3",
			bad:  steps{on("cp-2", step.Stops), on("cp-3", step.PausesMember)},
			good: steps{on("cp-3", step.PausesMember), on("cp-2", step.Stops)},
		},
		"LastBalancerStops": {
			invariant: verify.Reachable, culprit: "lb-2",
			bad:  steps{on("lb-1", step.Stops), on("lb-2", step.Stops)},
			good: steps{on("lb-1", step.Stops), on("worker-1", step.Stops)},
		},
		"BalancerOfAnotherCluster": {
			invariant: verify.Ownership, culprit: "lb-2",
			situation: func(v *view.View) { v.State.Hosts["lb-2"].LoadBalancer.Servers = []string{"cp-1=10.9.0.11:6443"} },
			bad:       steps{write("lb-2", "/etc/motd")},
			good:      steps{write("lb-1", "/etc/motd")},
		},
		"WorkerGetsAKey": {
			invariant: verify.Secrets, culprit: "worker-1",
			bad:  steps{write("worker-1", caKey)},
			good: steps{write("cp-1", caKey)},
		},
		"LastKeyIsDeleted": {
			invariant: verify.Secrets, culprit: "cp-3",
			bad:  steps{deleteKey("cp-1"), deleteKey("cp-2"), deleteKey("cp-3")},
			good: steps{deleteKey("cp-1"), deleteKey("cp-2"), on("cp-3", step.KeepsKeys), deleteKey("cp-3")},
		},
		"DrainWithoutRoom": {
			invariant: verify.Available, culprit: "worker-1",
			situation: func(v *view.View) {
				web := nodeinfo.Workload{Kind: "Deployment", Namespace: "shop", Name: "web", Desired: 2, Ready: 2, Here: 2, Obstacle: nodeinfo.NoRoom}
				v.State.Cluster.Drains = map[string]nodeinfo.Drain{"worker-1": {Node: "worker-1", Workloads: []nodeinfo.Workload{web}}}
			},
			bad:  steps{on("worker-1", step.EvictsPods), on("worker-2", step.LabelsNodes)},
			good: steps{on("worker-2", step.LabelsNodes), on("worker-1", step.EvictsPods)},
		},
		"RehearsalAfterDataIsGone": {
			invariant: verify.Proven, culprit: "cp-1", bad: steps{deleteData, rehearse}, good: steps{rehearse, deleteData},
		},
		"TrialAfterAKeyIsGone": {
			invariant: verify.Proven, culprit: "cp-1", bad: steps{deleteKey("cp-2"), trial}, good: steps{trial, deleteKey("cp-2")},
		},
		"GateAfterARecovery": {
			invariant: verify.Proven, culprit: "cp-1", bad: steps{rehearse, recoverEtcd, gate}, good: steps{rehearse, gate, recoverEtcd},
		},
		"RecoveryRehearsedElsewhere": {
			invariant: verify.Proven, culprit: "cp-1", bad: steps{on("cp-2", step.Rehearses), recoverEtcd}, good: steps{rehearse, recoverEtcd},
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := healthy(t)
			if c.situation != nil {
				c.situation(v)
			}
			if found := verify.Check("", v, planOf(v, c.bad)); len(found) != 1 || found[0].Host != c.culprit {
				t.Errorf("the bad plan: got %q, want a refusal of %s", describe(found), c.culprit)
			}
			if found := verify.Check(c.invariant, v, planOf(v, c.bad)); len(found) > 0 {
				t.Errorf("the bad plan breaks more than %s: %q", c.invariant, describe(found))
			}
			if found := verify.Check("", v, planOf(v, c.good)); len(found) > 0 {
				t.Errorf("the good plan: %q", describe(found))
			}
		})
	}
}

// The invariant Versions refuses nothing: the user has to accept what it lists.
func TestLowerVersionIsListed(t *testing.T) {
	for version, isLower := range map[string]bool{"v1.37.0": true, "v1.37.1": false, "v1.37.2": false} {
		v := healthy(t)
		p := planOf(v, []step.Step{on("worker-1", step.VersionOf(step.ProgramKubelet, version))})
		found := verify.Check("", v, p)
		if listed := strings.Contains(fmt.Sprint(p.Downgrades), "worker-1"); listed != isLower || len(found) > 0 {
			t.Errorf("%s: downgrades %q, refusals %q", version, p.Downgrades, describe(found))
		}
	}
}

func TestStepWithoutEffectsIsRefused(t *testing.T) {
	v := healthy(t)
	if found := verify.Check("", v, planOf(v, []step.Step{on("cp-1")})); len(found) != 1 {
		t.Errorf("got %q", describe(found))
	}
}

// A rescue may act on a guess only if there is no API left to lose.
func TestARescueHeedsAnUnknownQuorumWhileTheAPIWorks(t *testing.T) {
	for _, apiWorks := range []bool{true, false} {
		v := healthy(t)
		v.Intent = view.Rescue
		v.State.Etcd = &v.State.Cluster.Status.Etcd
		v.State.Etcd.Error = "no answer within 2s"
		if !apiWorks {
			v.State.Cluster = nil
		}
		found := verify.Check("", v, planOf(v, []step.Step{on("cp-2", step.PausesMember)}))
		if refused := len(found) > 0; refused != apiWorks {
			t.Errorf("the API works: %t; refusals: %q", apiWorks, describe(found))
		}
	}
}
