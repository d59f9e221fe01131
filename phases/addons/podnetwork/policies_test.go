package podnetwork

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// policyCluster runs the controller's DaemonSet whenever its pods are listed.
type policyCluster struct {
	*kube.Overlay
	t *testing.T
	// states has the container's state on the nodes where it does not get ready.
	states map[string]corev1.ContainerState
	// modes are those that the pods have had, in order.
	modes []netpolicy.Mode
}

func newPolicyCluster(t *testing.T) *policyCluster {
	c := &policyCluster{Overlay: kube.NewMemory(), t: t, states: map[string]corev1.ContainerState{}}
	c.setNode("cp-1", corev1.ConditionTrue)
	c.setNode("worker-1", corev1.ConditionTrue)
	return c
}

func (c *policyCluster) set(objects ...kube.Object) {
	for _, o := range objects {
		if err := c.Set(o); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *policyCluster) setNode(name string, ready corev1.ConditionStatus) {
	c.set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: corev1.NodeStatus{
		Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready, LastTransitionTime: metav1.Now()}},
		Addresses:  []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "10.0.0.11"}},
	}})
}

func (c *policyCluster) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	set := &appsv1.DaemonSet{ObjectMeta: netpolicy.Meta()}
	if selector == "k8s-app="+set.Name && c.Get(ctx, set) == nil {
		c.modes = slices.Compact(append(c.modes, netpolicy.Of(nil, &set.Spec.Template.Spec).Mode))
		for _, node := range []string{"cp-1", "worker-1"} {
			state, fails := c.states[node]
			p := pod(set.Name, node, !fails)
			p.Name += "-" + node
			p.Spec.Containers = set.Spec.Template.Spec.Containers
			p.Status.ContainerStatuses[0].State = state
			c.set(p)
		}
	}
	return c.Overlay.List(ctx, list, namespace, selector)
}

func (c *policyCluster) has(state netpolicy.State, mode netpolicy.Mode) {
	c.t.Helper()
	got, err := netpolicy.Read(c.t.Context(), c)
	if err != nil || got.State != state || got.Mode != mode {
		c.t.Errorf("got %+v (%v), want the state %q and the mode %q", got, err, state, mode)
	}
}

func (c *policyCluster) install(p Policies, change ...func(*Task)) error {
	c.set(pod(ObjectName, "cp-1", true), pod("kube-dns", "cp-1", true))
	task := newTask(c.t)
	task.API = c
	task.Policies = p
	for _, f := range change {
		f(task)
	}
	return workflow.Run(c.t.Context(), []workflow.Phase[Task]{Phase()}, task, workflow.Options{})
}

func (c *policyCluster) mustInstall(p Policies, change ...func(*Task)) {
	c.t.Helper()
	if err := c.install(p, change...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *policyCluster) switchTo(state netpolicy.State, proof error) error {
	return switchThrough(c.t, c, state, func(context.Context) error { return proof })
}

func otherSet(image string, hostNetwork bool) *appsv1.DaemonSet {
	set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: "other", Namespace: "network"}}
	set.Spec.Template.Spec = corev1.PodSpec{HostNetwork: hostNetwork, Containers: []corev1.Container{{Name: "a", Image: image}}}
	set.Status.CurrentNumberScheduled = 1
	return set
}

func waiting(reason string) corev1.ContainerState {
	return corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}
}

func inPolicyCluster(t *testing.T, name string, test func(*policyCluster)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newPolicyCluster(t)) }) })
}

func TestOnlyANewClusterGetsTheControllerWithFlannel(t *testing.T) {
	usual := Policies{IsDefault: true}
	inPolicyCluster(t, "New", func(c *policyCluster) {
		c.mustInstall(usual)
		c.has(netpolicy.On, netpolicy.Enforce)
	})
	inPolicyCluster(t, "InterruptedBeforeTheDaemonSet", func(c *policyCluster) {
		c.mustInstall(Policies{})
		c.set(policyRecord(netpolicy.On))
		c.mustInstall(usual)
		c.has(netpolicy.On, netpolicy.Enforce)
	})
	inPolicyCluster(t, "Older", func(c *policyCluster) {
		c.mustInstall(Policies{})
		c.mustInstall(usual)
		if c.install(Policies{Wish: config.On}) == nil {
			c.t.Error("the flag has passed over the trial")
		}
		c.has(netpolicy.Unset, "")
	})
	inPolicyCluster(t, "Declined", func(c *policyCluster) {
		c.mustInstall(Policies{Wish: config.Off})
		c.mustInstall(usual)
		c.has(netpolicy.Off, "")
	})
	inPolicyCluster(t, "OneFamilyOfTwo", func(c *policyCluster) {
		c.mustInstall(usual, func(t *Task) {
			t.Config.Cluster.Networking.PodSubnets = []netip.Prefix{DefaultSubnet(), netip.MustParsePrefix("fd00::/56")}
		})
		c.has(netpolicy.Unset, "")
	})
	inPolicyCluster(t, "Crashes", func(c *policyCluster) {
		c.states["cp-1"] = waiting("CrashLoopBackOff")
		if c.install(usual) == nil {
			c.t.Error("the phase has succeeded")
		}
	})
}

func TestOtherEnforcers(t *testing.T) {
	for image, want := range map[string]bool{
		"docker.io/calico/node:v3.30.0":                           true,
		"quay.io/cilium/cilium:v1.18.0@sha256:0123":               true,
		"registry.k8s.io/networking/kube-network-policies:v1.2.0": true,
		"cloudnativelabs/kube-router":                             true,
		"quay.io/cilium/tetragon:v1.5.0":                          false,
		"cilium:5000/exporter":                                    false,
	} {
		if got := netpolicy.IsEnforcer(otherSet(image, true)); got != want {
			t.Errorf("%s: got %t", image, got)
		}
		if netpolicy.IsEnforcer(otherSet(image, false)) {
			t.Errorf("%s counts without the host's network", image)
		}
	}
	inPolicyCluster(t, "LeftOut", func(c *policyCluster) {
		c.set(otherSet("calico/node", true))
		c.mustInstall(Policies{IsDefault: true})
		if c.switchTo(netpolicy.On, nil) == nil {
			c.t.Error("the switch has succeeded")
		}
		c.has(netpolicy.Unset, "")
	})
}

func TestSwitch(t *testing.T) {
	for name, test := range map[string]struct {
		onWorker string
		proof    error
		modes    string
		want     netpolicy.State
	}{
		"Works":      {modes: "[prepare enforce]", want: netpolicy.On},
		"LacksImage": {onWorker: "ImagePullBackOff", modes: "[prepare remove]", want: netpolicy.Unset},
		"CheckFails": {proof: errors.New("no DNS"), modes: "[prepare enforce remove]", want: netpolicy.Unset},
	} {
		inPolicyCluster(t, name, func(c *policyCluster) {
			c.mustInstall(Policies{})
			if test.onWorker != "" {
				c.states["worker-1"] = waiting(test.onWorker)
			}
			err := c.switchTo(netpolicy.On, test.proof)
			if (err == nil) != (test.want == netpolicy.On) || fmt.Sprint(c.modes) != test.modes {
				c.t.Errorf("got %v after the modes %s, want %s", err, c.modes, test.modes)
			}
			c.has(test.want, map[netpolicy.State]netpolicy.Mode{netpolicy.On: netpolicy.Enforce}[test.want])
		})
	}
	inPolicyCluster(t, "RulesOutlastTheDaemonSet", func(c *policyCluster) {
		c.set(policyRecord(netpolicy.On))
		if err := c.switchTo(netpolicy.Off, nil); err != nil || fmt.Sprint(c.modes) != "[remove]" {
			c.t.Errorf("got %v after the modes %s", err, c.modes)
		}
	})
	inPolicyCluster(t, "NodeIsDown", func(c *policyCluster) {
		c.mustInstall(Policies{IsDefault: true})
		for _, step := range []struct {
			ready corev1.ConditionStatus
			want  netpolicy.Mode
		}{{ready: corev1.ConditionUnknown, want: netpolicy.Remove}, {ready: corev1.ConditionTrue}} {
			c.setNode("worker-1", step.ready)
			if err := c.switchTo(netpolicy.Off, nil); err != nil {
				c.t.Fatal(err)
			}
			c.has(netpolicy.Off, step.want)
		}
	})
}

func TestEnforcement(t *testing.T) {
	for name, test := range map[string]struct {
		policies        Policies
		onWorker        string
		after           time.Duration
		finding, advice string
	}{
		"Enforced":   {policies: Policies{IsDefault: true}},
		"Unchosen":   {finding: "shop/deny"},
		"Off":        {policies: Policies{Wish: config.Off}, advice: "shop/deny"},
		"LacksImage": {policies: Policies{IsDefault: true}, onWorker: "ErrImagePull", finding: "pods on worker-1"},
		"Starts":     {policies: Policies{IsDefault: true}, onWorker: "ContainerCreating", advice: "worker-1"},
		"Hangs":      {policies: Policies{IsDefault: true}, onWorker: "ContainerCreating", after: time.Hour, finding: "pods on worker-1"},
	} {
		inPolicyCluster(t, name, func(c *policyCluster) {
			c.mustInstall(test.policies)
			c.set(&networkingv1.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Name: "deny", Namespace: "shop"}})
			if test.onWorker != "" {
				c.states["worker-1"] = waiting(test.onWorker)
			}
			got := ReadEnforcement(c.t.Context(), c, time.Now().Add(test.after))
			if (len(got.Findings) > 0) != (test.finding != "") || !strings.Contains(fmt.Sprint(got.Findings), test.finding) {
				c.t.Errorf("got the findings %v, want %q", got.Findings, test.finding)
			}
			if (len(got.Advice) > 0) != (test.advice != "") || !strings.Contains(fmt.Sprint(got.Advice), test.advice) {
				c.t.Errorf("got the advice %v, want %q", got.Advice, test.advice)
			}
		})
	}
	inPolicyCluster(t, "AnotherFlannel", func(c *policyCluster) {
		c.set(otherSet("ghcr.io/flannel-io/flannel:v0.29.0", true))
		c.set(&networkingv1.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Name: "deny", Namespace: "shop"}})
		if got := ReadEnforcement(c.t.Context(), c, time.Now()); len(got.Findings) > 0 || len(got.Advice) != 1 {
			c.t.Errorf("got %+v, want advice only", got)
		}
	})
}

func TestControllerRejectsNothingByDefault(t *testing.T) {
	objects, err := controllerObjects(&newTask(t).Config.Cluster, podparts.Policies.Image("", ""), netpolicy.Enforce)
	if err != nil {
		t.Fatal(err)
	}
	args := strings.Join(objects[0].(*appsv1.DaemonSet).Spec.Template.Spec.Containers[0].Args, " ")
	if strings.Contains(args, "default-deny") || !strings.Contains(args, "--service-cluster-ip-range=10.96.0.0/12") {
		t.Errorf("the arguments are %s", args)
	}
}

// runControllerScript runs the script with these programs, each a line of shell.
func runControllerScript(t *testing.T, script string, programs map[string]string, env ...string) (string, error) {
	dir := t.TempDir()
	for name, body := range programs {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+body+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	command := exec.CommandContext(t.Context(), "sh", "-c", script)
	command.Env = append(env, "PATH="+dir+":/usr/bin:/bin", "RECORD="+dir+"/record", "READY="+dir+"/ready")
	out, err := command.CombinedOutput()
	return string(out), err
}

func TestRemovalLeavesOtherRules(t *testing.T) {
	const saved = `*filter
:FORWARD DROP [0:0]
:KUBE-FORWARD - [0:0]
:KUBE-ROUTER-FORWARD - [0:0]
:KUBE-POD-FW-A - [0:0]
-A FORWARD -m comment --comment "kube-router netpol - X" -j KUBE-ROUTER-FORWARD
-A FORWARD -j KUBE-FORWARD
-A KUBE-ROUTER-FORWARD -d 10.244.0.2/32 -j KUBE-POD-FW-A
COMMIT`
	const want = `*filter
:KUBE-ROUTER-FORWARD - [0:0]
:KUBE-POD-FW-A - [0:0]
-D FORWARD -m comment --comment "kube-router netpol - X" -j KUBE-ROUTER-FORWARD
-X KUBE-ROUTER-FORWARD
-X KUBE-POD-FW-A
COMMIT
destroy inet6:KUBE-SRC-A
`
	got, err := runControllerScript(t, removeRulesScript+"remove_rules -nft", map[string]string{
		"iptables-nft-save": "echo '" + saved + "'", "iptables-nft-restore": "cat", "ip6tables-nft-save": "exit 1",
		"ipset": `if [ "$1" = list ]; then echo KUBE-CLUSTER-IP inet6:KUBE-SRC-A; else echo "$@"; fi`,
	})
	if err != nil || got != want {
		t.Errorf("got %v:\n%s\nwant:\n%s", err, got, want)
	}
}

func TestControllerScriptNamesWhatANodeLacks(t *testing.T) {
	for want, test := range map[string]struct{ tools, ipset, restore string }{
		"node-ip":    {tools: "iptables ip6tables"},
		"no ipset":   {tools: "iptables", ipset: "exit 1"},
		"xt_physdev": {tools: "iptables", restore: "exit 1"},
	} {
		programs := map[string]string{"iptables": "", "ipset": test.ipset, "iptables-restore": test.restore}
		out, err := runControllerScript(t, controllerScript, programs, "MODE=prepare", "NODE_IPS=10.0.0.11", "TOOLS="+test.tools)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("got %v: %s, want %q", err, out, want)
		}
	}
}
