package addons

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dnsObjects returns the DaemonSet, which may be nil, and the Service.
func dnsObjects(t *testing.T, api kube.API) (*appsv1.DaemonSet, *corev1.Service) {
	t.Helper()
	set, err := find[appsv1.DaemonSet](t.Context(), api, failover.DNSName)
	noError(t, err)
	service, err := find[corev1.Service](t.Context(), api, dnsService)
	noError(t, err)
	return set, service
}

func TestNodeDNSComesAndGoes(t *testing.T) {
	task, api := newTask()
	task.Cluster.Failover = config.FailoverFast
	run(t, task)
	set, service := dnsObjects(t, api)
	if set == nil || imagesOf(&set.Spec.Template) != imagesOf(&deployment(t, api).Spec.Template) || *service.Spec.TrafficDistribution != "PreferSameNode" {
		t.Fatalf("got %+v and %+v", set, service.Spec)
	}

	// As an upgrade by kubeadm leaves them.
	upgraded := deployment(t, api)
	upgraded.Spec.Template.Spec.Containers[0].Image += "-new"
	service.Spec.TrafficDistribution = nil
	noError(t, api.Update(t.Context(), upgraded))
	noError(t, api.Update(t.Context(), service))
	state, err := NodeDNSState(t.Context(), task)
	if noError(t, err); len(state.Differences) != 2 {
		t.Errorf("want the image and the Service: %q", state.Differences)
	}
	noError(t, task.writeNodeDNS(t.Context()))
	if state, _ = NodeDNSState(t.Context(), task); len(state.Differences) > 0 || !state.Preferred {
		t.Errorf("not restored: %+v", state)
	}

	task.Cluster.Failover = ""
	run(t, task)
	if set, service = dnsObjects(t, api); set != nil || service.Spec.TrafficDistribution != nil {
		t.Errorf("left behind: %+v and %+v", set, service.Spec)
	}
}

func TestNodeDNSIsLeftOut(t *testing.T) {
	for reason, arrange := range map[string]func(*Task){
		"this version":         func(task *Task) { task.Cluster.SetVersion("v1.33.4") },
		"does not run hactl's": func(task *Task) { task.Cluster.DNS.Disabled = true },
		"more than 50 nodes": func(task *Task) {
			for i := range 51 {
				noError(t, task.API.Create(t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("n", i)}}))
			}
		},
	} {
		task, api := newTask()
		task.Cluster.Failover = config.FailoverFast
		arrange(task)
		warnings := strings.Join(run(t, task).warnings, "\n")
		if set, _ := dnsObjects(t, api); set != nil || !strings.Contains(warnings, reason) {
			t.Errorf("want no DaemonSet and %q, got %q", reason, warnings)
		}
	}
}

// runNodeDNS runs that phase alone, and returns its warnings.
func runNodeDNS(t *testing.T, task *Task) (warnings []string) {
	t.Helper()
	noError(t, workflow.Run(t.Context(), []workflow.Phase[Task]{nodeDNSPhase()}, task, workflow.Options{Notify: func(e workflow.Event) {
		if e.Kind == workflow.Warning {
			warnings = append(warnings, e.Reason)
		}
	}}))
	return warnings
}
