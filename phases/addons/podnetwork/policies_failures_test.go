package podnetwork

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// crashesWhenEnforcing has a worker that passes the trial of its kernel, and then cannot run the controller.
type crashesWhenEnforcing struct{ *policyCluster }

func (c crashesWhenEnforcing) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	clear(c.states)
	if have, _ := netpolicy.Read(ctx, c.Overlay); have.Mode == netpolicy.Enforce {
		c.states["worker-1"] = waiting("CrashLoopBackOff")
	}
	return c.policyCluster.List(ctx, list, namespace, selector)
}

type refusesDeletions struct{ *policyCluster }

func (refusesDeletions) Delete(context.Context, kube.Object) error {
	return apierrors.NewForbidden(schema.GroupResource{}, "object", errors.New("a webhook objects"))
}

func switchThrough(t *testing.T, api kube.API, to netpolicy.State, prove func(context.Context) error) error {
	task := newTask(t)
	s := &Switch{API: api, Host: task.Host, Cluster: &task.Config.Cluster, To: to, Prove: prove}
	return workflow.Run(t.Context(), []workflow.Phase[Switch]{SwitchPhase(to)}, s, workflow.Options{})
}

func TestAControllerThatCrashesIsRemovedWhateverTheCheckSays(t *testing.T) {
	for name, prove := range map[string]func(context.Context) error{"Skipped": nil, "Passes": func(context.Context) error { return nil }} {
		inPolicyCluster(t, name, func(c *policyCluster) {
			c.mustInstall(Policies{})
			if switchThrough(c.t, crashesWhenEnforcing{c}, netpolicy.On, prove) == nil {
				c.t.Error("the switch has succeeded")
			}
			c.has(netpolicy.Unset, "")
		})
	}
}

func TestARemovalFailsIfTheControllerStays(t *testing.T) {
	inPolicyCluster(t, "Refused", func(c *policyCluster) {
		c.mustInstall(Policies{IsDefault: true})
		if switchThrough(c.t, refusesDeletions{c}, netpolicy.Off, nil) == nil {
			c.t.Error("the switch has succeeded")
		}
	})
}

func TestAnOlderClusterWithoutPoliciesOnlyGetsAdvice(t *testing.T) {
	inPolicyCluster(t, "Unchosen", func(c *policyCluster) {
		c.mustInstall(Policies{})
		got := ReadEnforcement(c.t.Context(), c, time.Now())
		if len(got.Findings) > 0 || !strings.Contains(fmt.Sprint(got.Advice), "networkPolicies") {
			c.t.Errorf("got the findings %v and the advice %v", got.Findings, got.Advice)
		}
	})
}
