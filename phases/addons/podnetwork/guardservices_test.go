package podnetwork

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

func TestTheRuleForRoutesFollowsServiceCIDRs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := kubetest.NewMemory()
		task := newTask(t)
		task.API = api
		list, err := task.flannelObjects(t.Context())
		noError(t, err)
		set := list[len(list)-1].(*appsv1.DaemonSet)
		set.Status.ObservedGeneration = 100
		for _, o := range list {
			noError(t, api.Set(o))
		}
		for _, c := range []struct {
			reason   string
			cidrs    []string
			want     string
			restarts bool
		}{
			{"the API has only the configured range", []string{"10.96.0.0/12"}, "10.96.0.0/12", false},
			{"a range is added", []string{"10.96.0.0/12", "10.112.0.0/16"}, "10.112.0.0/16,10.96.0.0/12", true},
			{"the order does not matter", []string{"10.112.0.0/16", "10.96.0.0/12"}, "10.112.0.0/16,10.96.0.0/12", false},
			{"a removed range may get external addresses", []string{"10.96.0.0/12"}, "10.96.0.0/12", true},
		} {
			var objects networkingv1.ServiceCIDRList
			for _, cidr := range c.cidrs {
				objects.Items = append(objects.Items, networkingv1.ServiceCIDR{Spec: networkingv1.ServiceCIDRSpec{CIDRs: []string{cidr}}})
			}
			api.HandleRaw(serviceCIDRsPath, func() ([]byte, error) { return json.Marshal(objects) })
			changed, err := ServiceRangesChanged(t.Context(), api, &set.Spec.Template.Spec)
			noError(t, err)
			u := &Update{API: api, Version: VersionOf(*imageOf(set)), MaxUnavailable: 1}
			noError(t, workflow.Run(t.Context(), []workflow.Phase[Update]{UpdatePhase(podparts.Flannel)}, u, workflow.Options{Now: time.Now}))
			if restarts := u.From != ""; restarts != c.restarts || changed != c.restarts {
				t.Errorf("%s: status sees a change: %t; flannel restarts: %t", c.reason, changed, restarts)
			}

			noError(t, api.Get(t.Context(), set))
			repaired, err := task.flannelObjects(t.Context())
			noError(t, err)
			for _, d := range []*appsv1.DaemonSet{set, repaired[len(repaired)-1].(*appsv1.DaemonSet)} {
				env := d.Spec.Template.Spec.Containers[0].Env
				if !slices.Contains(env, corev1.EnvVar{Name: vxlanguard.ServicesVariable, Value: c.want}) {
					t.Errorf("%s: the variables are %v", c.reason, env)
				}
			}
		}
	})
}
