package podnetwork

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
)

const missingVersion = "v2.12.99"

func (c *policyCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// switchWith runs a switch without a check, and returns its warnings.
func (c *policyCluster) switchWith(to netpolicy.State, version string) (warnings string, _ error) {
	task := newTask(c.t)
	s := &Switch{API: c, Host: task.Host, Cluster: &task.Config.Cluster, To: to, Version: version}
	notify := func(e workflow.Event) {
		if e.Kind == workflow.Warning {
			warnings += e.Reason + "\n"
		}
	}
	err := workflow.Run(c.t.Context(), []workflow.Phase[Switch]{SwitchPhase(to)}, s, workflow.Options{Notify: notify})
	return warnings, err
}

func (c *policyCluster) controller() *appsv1.DaemonSet {
	set := &appsv1.DaemonSet{ObjectMeta: netpolicy.Meta()}
	c.must(c.Get(c.t.Context(), set))
	return set
}

func (c *policyCluster) hasUsualImage() {
	c.t.Helper()
	if got := *imageOf(c.controller()); got != podparts.Policies.Image("", "") {
		c.t.Errorf("the image is %s", got)
	}
}

func TestSwitchKeepsAnImageThatWorks(t *testing.T) {
	inPolicyCluster(t, "AnotherVersionNeedsAnUpdate", func(c *policyCluster) {
		c.mustInstall(Policies{IsDefault: true})
		if _, err := c.switchWith(netpolicy.On, missingVersion); err == nil {
			c.t.Error("all nodes have changed at once")
		}
		c.hasUsualImage()
	})
	inPolicyCluster(t, "AfterAFailedTrialWithANodeDown", func(c *policyCluster) {
		c.mustInstall(Policies{})
		c.setNode("worker-1", corev1.ConditionUnknown)
		c.states["cp-1"] = waiting("ErrImagePull")
		if _, err := c.switchWith(netpolicy.On, missingVersion); err == nil {
			c.t.Fatal("the trial has succeeded")
		}
		clear(c.states)
		c.must(c.switchTo(netpolicy.On, nil))
		c.hasUsualImage()
	})
	inPolicyCluster(t, "RemovalAfterAKilledUpdate", func(c *policyCluster) {
		c.mustInstall(Policies{IsDefault: true})
		set := c.controller()
		metav1.SetMetaDataAnnotation(&set.ObjectMeta, PreviousImage, *imageOf(set))
		*imageOf(set) = podparts.Policies.Image("", missingVersion)
		c.must(c.Update(c.t.Context(), set))
		c.setNode("worker-1", corev1.ConditionUnknown)
		c.must(c.switchTo(netpolicy.Off, nil))
		c.hasUsualImage()
	})
}

func TestRemovalOfPolicies(t *testing.T) {
	inPolicyCluster(t, "NamesANodeWithoutTheImage", func(c *policyCluster) {
		c.mustInstall(Policies{IsDefault: true})
		c.states["worker-1"] = waiting("ErrImagePull")
		if warnings, err := c.switchWith(netpolicy.Off, ""); err != nil || !strings.Contains(warnings, "worker-1") {
			c.t.Errorf("got %v, and the warnings %q", err, warnings)
		}
	})
	inPolicyCluster(t, "KilledIsAFinding", func(c *policyCluster) {
		c.mustInstall(Policies{IsDefault: true})
		c.set(policyRecord(netpolicy.Off))
		if got := ReadEnforcement(c.t.Context(), c, time.Now()); len(got.Findings) != 1 {
			c.t.Errorf("got %+v, want a finding", got)
		}
	})
	inPolicyCluster(t, "FailedTrialKeepsTheChoice", func(c *policyCluster) {
		c.mustInstall(Policies{Wish: config.Off})
		if c.switchTo(netpolicy.On, errors.New("no DNS")) == nil {
			c.t.Error("the trial has succeeded")
		}
		c.has(netpolicy.Off, "")
	})
}

func TestCleanChangesNoChoice(t *testing.T) {
	for want, test := range map[netpolicy.State]struct {
		policies Policies
		modes    string
		mode     netpolicy.Mode
	}{
		netpolicy.On:    {policies: Policies{IsDefault: true}, modes: "[enforce]", mode: netpolicy.Enforce},
		netpolicy.Off:   {policies: Policies{Wish: config.Off}, modes: "[remove]"},
		netpolicy.Unset: {modes: "[remove]"},
	} {
		inPolicyCluster(t, string(want), func(c *policyCluster) {
			c.mustInstall(test.policies)
			c.must(c.switchTo(Clean, nil))
			c.has(want, test.mode)
			if got := fmt.Sprint(c.modes); got != test.modes {
				c.t.Errorf("got the modes %s, want %s", got, test.modes)
			}
		})
	}
}

func TestCreationWithTheController(t *testing.T) {
	usual := Policies{IsDefault: true}
	inPolicyCluster(t, "DoesNotWaitForACloudProvider", func(c *policyCluster) {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
		c.must(c.Get(c.t.Context(), node))
		node.Spec.Taints = []corev1.Taint{{Key: nodeinfo.UninitializedTaint, Effect: corev1.TaintEffectNoSchedule}}
		node.Status.Addresses = nil
		c.set(node)
		c.states["cp-1"] = waiting("CrashLoopBackOff")
		c.mustInstall(usual)
		c.has(netpolicy.On, netpolicy.Enforce)
	})
	inPolicyCluster(t, "NamesTheWayWithoutIt", func(c *policyCluster) {
		c.states["cp-1"] = waiting("CrashLoopBackOff")
		fault, is := errors.AsType[*faults.Fault](c.install(usual))
		if !is || !slices.Contains(fault.Fixes.Texts(), netpolicy.GoOnWithout) {
			c.t.Errorf("got %+v", fault)
		}
	})
	for want, clusterAge := range map[netpolicy.State]time.Duration{netpolicy.On: -time.Hour, netpolicy.Unset: time.Hour} {
		inPolicyCluster(t, "FileOfFlannel/"+string(want), func(c *policyCluster) {
			created := metav1.NewTime(time.Now().Add(-clusterAge))
			c.set(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem, CreationTimestamp: created}})
			c.mustInstall(usual, func(task *Task) { c.must(task.Host.WriteFile(c.t.Context(), ConfigFile, nil, 0o644)) })
			c.has(want, map[netpolicy.State]netpolicy.Mode{netpolicy.On: netpolicy.Enforce}[want])
		})
	}
}

func TestWhatEnforcesNothingIsNoEnforcer(t *testing.T) {
	ofTenant := otherSet("calico/node", true)
	ofTenant.Status.CurrentNumberScheduled = 0
	onlyProxy := otherSet("cloudnativelabs/kube-router", true)
	onlyProxy.Spec.Template.Spec.Containers[0].Args = []string{"--run-service-proxy=true", "--run-firewall=false"}
	for reason, set := range map[string]*appsv1.DaemonSet{"no pod is admitted": ofTenant, "its firewall is off": onlyProxy} {
		if got := netpolicy.FirstEnforcer([]appsv1.DaemonSet{*set}); got != "" {
			t.Errorf("%s counts, although %s", got, reason)
		}
	}
}
