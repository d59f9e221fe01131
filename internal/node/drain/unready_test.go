package drain

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

var censusTime = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

// ledgerPod is a pod of the Deployment shop/ledger that has been unready for some time.
func ledgerPod(unreadyFor time.Duration, changes ...func(*corev1.Pod)) corev1.Pod {
	p := corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "shop", Name: "ledger-1", Labels: map[string]string{"pod-template-hash": "abc"},
			CreationTimestamp: metav1.NewTime(censusTime.Add(-time.Hour)),
			OwnerReferences:   []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "ledger-abc", Controller: new(true)}},
		},
		Spec: corev1.PodSpec{NodeName: "w-1"},
	}
	p.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: metav1.NewTime(censusTime.Add(-unreadyFor))},
	}
	for _, change := range changes {
		change(&p)
	}
	return p
}

func unreadyAmong(t *testing.T, pods ...corev1.Pod) []nodeinfo.UnreadyWorkload {
	t.Helper()
	api := kubetest.NewMemory()
	api.HandleRaw("/api/v1/pods", func() ([]byte, error) { return json.Marshal(corev1.PodList{Items: pods}) })
	census, err := TakeCensus(t.Context(), api, censusTime)
	if err != nil {
		t.Fatal(err)
	}
	return census.Unready
}

func TestWorkloadsWithoutAReadyPod(t *testing.T) {
	refused := func(p *corev1.Pod) {
		p.Spec.NodeName = ""
		p.CreationTimestamp = metav1.NewTime(censusTime)
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable, Message: "0/4 nodes"}}
	}
	waits := func(reason string, restarts int32) func(*corev1.Pod) {
		state := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}
		return func(p *corev1.Pod) {
			p.Status.ContainerStatuses = []corev1.ContainerStatus{{State: state, RestartCount: restarts}}
		}
	}
	isReady := func(p *corev1.Pod) { p.Status.Conditions[0].Status = corev1.ConditionTrue }
	leaves := func(p *corev1.Pod) { p.DeletionTimestamp = new(metav1.NewTime(censusTime)) }
	ofJob := func(p *corev1.Pod) { p.OwnerReferences[0].APIVersion = "batch/v1" }
	ofDNS := func(p *corev1.Pod) {
		p.Namespace = metav1.NamespaceSystem
		p.Labels["k8s-app"] = "kube-dns"
	}
	for name, c := range map[string]struct {
		pods []corev1.Pod
		why  string
	}{
		"no node takes it":      {[]corev1.Pod{ledgerPod(0, refused)}, "no node takes ledger-1: 0/4 nodes"},
		"its probe fails":       {[]corev1.Pod{ledgerPod(time.Minute)}, "ledger-1 stays unready"},
		"its image is missing":  {[]corev1.Pod{ledgerPod(time.Hour, waits("ErrImagePull", 0))}, "ledger-1 is in the state ErrImagePull"},
		"it has crashed again":  {[]corev1.Pod{ledgerPod(0, waits("CrashLoopBackOff", 2))}, "ledger-1 is in the state CrashLoopBackOff"},
		"one of two is stuck":   {[]corev1.Pod{ledgerPod(time.Hour), ledgerPod(0)}, "ledger-1 stays unready"},
		"it has crashed once":   {pods: []corev1.Pod{ledgerPod(0, waits("CrashLoopBackOff", 1))}},
		"it is starting":        {pods: []corev1.Pod{ledgerPod(59*time.Second, waits("ContainerCreating", 0))}},
		"another pod is ready":  {pods: []corev1.Pod{ledgerPod(0, refused), ledgerPod(0, isReady)}},
		"it is being deleted":   {pods: []corev1.Pod{ledgerPod(time.Hour, leaves)}},
		"it is meant to end":    {pods: []corev1.Pod{ledgerPod(time.Hour, ofJob)}},
		"DNS has its own check": {pods: []corev1.Pod{ledgerPod(time.Hour, ofDNS)}},
	} {
		var want []nodeinfo.UnreadyWorkload
		if c.why != "" {
			want = append(want, nodeinfo.UnreadyWorkload{Workload: "Deployment shop/ledger", Why: c.why})
		}
		if got := unreadyAmong(t, c.pods...); !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestOnlyTheFirstUnreadyWorkloadsHaveAReason(t *testing.T) {
	var pods []corev1.Pod
	for i := range mostExplained + 1 {
		pods = append(pods, ledgerPod(time.Hour, func(p *corev1.Pod) { p.Namespace = fmt.Sprintf("shop-%03d", i) }))
	}
	got := unreadyAmong(t, pods...)
	last := nodeinfo.UnreadyWorkload{Workload: "Deployment shop-100/ledger"}
	if len(got) != len(pods) || got[mostExplained-1].Why == "" || got[mostExplained] != last {
		t.Errorf("got %+v", got)
	}
}
