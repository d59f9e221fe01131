package addons

import (
	"context"
	"errors"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/port/kube"
)

func TestClusterWithoutFastFailoverReportsNoNodeDNS(t *testing.T) {
	task, _ := newTask()
	run(t, task)
	if state := dnsState(t, task); state != nil {
		t.Errorf("got %+v", state)
	}
}

func TestAdoptedNodeDNSOutlastsARepairOfTheService(t *testing.T) {
	task, api := newTask()
	task.Cluster.Failover = config.FailoverFast
	run(t, task)
	set, service := dnsObjects(t, api)
	set.Spec.Template.Spec.Containers[0].Image = "example.com/own:1"
	service.Spec.TrafficDistribution = nil
	noError(t, api.Update(t.Context(), set))
	noError(t, api.Update(t.Context(), service))

	task.API = kube.Except{API: api, Leave: func(o kube.Object) bool { return o.GetName() == set.Name }}
	runNodeDNS(t, task)
	set, service = dnsObjects(t, api)
	if image := set.Spec.Template.Spec.Containers[0].Image; image != "example.com/own:1" || service.Spec.TrafficDistribution == nil {
		t.Errorf("the image is %s, and the Service has %+v", image, service.Spec)
	}
}

func TestUsersTrafficDistributionOutlastsARepairOfNodeDNS(t *testing.T) {
	task, api := newTask()
	task.Cluster.Failover = config.FailoverFast
	run(t, task)
	set, service := dnsObjects(t, api)
	service.Spec.TrafficDistribution = new("PreferSameZone")
	noError(t, api.Update(t.Context(), service))
	noError(t, api.Delete(t.Context(), set))

	runNodeDNS(t, task)
	if set, service = dnsObjects(t, api); set == nil || *service.Spec.TrafficDistribution != "PreferSameZone" {
		t.Errorf("got %s, and the DaemonSet %+v", *service.Spec.TrafficDistribution, set)
	}
}

func TestCollisionSaysWhetherNodeDNSIsLeftOut(t *testing.T) {
	for _, comesFirst := range []bool{true, false} {
		task, api := newTask()
		run(t, task)
		if task.Cluster.Failover = config.FailoverFast; !comesFirst {
			noError(t, task.writeNodeDNS(t.Context()))
		}
		rule{budget: "maxUnavailable: 1, selector: {matchLabels: {k8s-app: kube-dns}}"}.add(t, api)
		if got := runNodeDNS(t, task); len(got) != 1 || strings.Contains(got[0], "the nodes get no DNS pods") != comesFirst {
			t.Errorf("the rule is there first: %t; got %q", comesFirst, got)
		}
	}
}

// forbidding refuses to show the objects of a name.
type forbidding struct {
	kube.API
	name string
}

func (f forbidding) Get(ctx context.Context, o kube.Object) error {
	if o.GetName() == f.name {
		return apierrors.NewForbidden(schema.GroupResource{}, f.name, errors.New("by a policy"))
	}
	return f.API.Get(ctx, o)
}

func TestUnreadableDNSObjectGivesNoState(t *testing.T) {
	for _, name := range []string{failover.DNSName, CoreDNS, dnsService} {
		task, api := newTask()
		task.Cluster.Failover = config.FailoverFast
		run(t, task)
		task.API = forbidding{api, name}
		if state, err := NodeDNSState(t.Context(), task); !apierrors.IsForbidden(err) {
			t.Errorf("without %s: got %+v, %v", name, state, err)
		}
	}
}
