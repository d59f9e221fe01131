package check

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestDNSBehindACloudProvider(t *testing.T) {
	for name, c := range map[string]struct {
		hasProvider        bool
		liftedAfter, limit time.Duration
		isBroken           bool
	}{
		"NoProvider":   {liftedAfter: time.Hour, limit: 30 * time.Second, isBroken: true},
		"Outside":      {liftedAfter: 10 * time.Second, limit: 12 * time.Second},
		"SlowProvider": {hasProvider: true, liftedAfter: 2 * time.Minute, limit: 130 * time.Second},
		"DeadProvider": {hasProvider: true, liftedAfter: time.Hour, limit: 3 * time.Minute, isBroken: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := kubetest.NewMemory()
				node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "w-1"}}
				tainted := node.DeepCopy()
				tainted.Spec.Taints = []corev1.Taint{{Key: nodeinfo.UninitializedTaint, Effect: corev1.TaintEffectNoSchedule}}
				pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "other", Namespace: "own"}}
				if c.hasProvider {
					pod.Spec.Tolerations = []corev1.Toleration{{Key: nodeinfo.UninitializedTaint}}
				}
				provider := time.AfterFunc(c.liftedAfter, func() { _ = api.Set(node) })
				defer provider.Stop()
				s := &starter{Task: &Task{API: api, Limit: 5 * time.Minute}, api: api, cluster: &survey{nodes: []corev1.Node{*tainted}}}
				began := time.Now()
				if err := errors.Join(api.Set(tainted), api.Set(pod), s.awaitProvider(t.Context())); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took > c.limit {
					t.Errorf("it took %s", took)
				}
				s.Setup.Causes = s.cluster.nodeCauses()
				problems := Judge(s.Setup, nil).Problems
				isExplained := func(p Problem) bool {
					return p.Kind == DNS && !p.Unknown && strings.Contains(p.Causes[0], "cloud provider")
				}
				if (len(problems) > 0) != c.isBroken || slices.ContainsFunc(problems, isExplained) != c.isBroken {
					t.Errorf("got %+v", problems)
				}
			})
		})
	}
}

func TestPodsBehindKubeProxy(t *testing.T) {
	const limit = 4 * time.Minute
	for name, c := range map[string]struct {
		reason, namespace string
		isBehind          bool
	}{
		"Exits":    {reason: "CrashLoopBackOff", namespace: metav1.NamespaceSystem, isBehind: true},
		"Starts":   {reason: "ContainerCreating", namespace: metav1.NamespaceSystem},
		"ATenants": {reason: "CrashLoopBackOff", namespace: "shop"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := kubetest.NewMemory()
				for app, namespace := range map[string]string{"agent": "net", proxyName: c.namespace} {
					meta := metav1.ObjectMeta{Namespace: namespace, Name: app, Labels: map[string]string{"k8s-app": app}}
					set := networkAgent(1, 2, 1)
					set.ObjectMeta = meta
					set.Spec.Selector = &metav1.LabelSelector{MatchLabels: meta.Labels}
					set.Status.NumberUnavailable = 1
					pod := &corev1.Pod{ObjectMeta: meta, Spec: set.Spec.Template.Spec}
					pod.Spec.NodeName = "w-1"
					pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
						RestartCount: 2, State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: c.reason}},
						LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1}},
					}}
					if err := errors.Join(api.Set(set), api.Set(pod)); err != nil {
						t.Fatal(err)
					}
				}
				s := &starter{Task: &Task{API: api, Limit: limit}, api: api}
				s.Setup = Setup{ID: "run", Nodes: []string{"w-1"}}
				began := time.Now()
				if err := s.awaitPods(t.Context(), []string{"w-1"}); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); (took < time.Minute) != c.isBehind {
					t.Errorf("it took %s", took)
				}
				text := Judge(s.Setup, nil).Err("no pods").Error()
				if strings.Contains(text, "behind kube-proxy") != c.isBehind || strings.Contains(text, "not known") == c.isBehind {
					t.Errorf("it says %s", text)
				}
			})
		})
	}
}

func TestSchedulerExplainsDNS(t *testing.T) {
	api := kubetest.NewMemory()
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "coredns", Namespace: metav1.NamespaceSystem}}
	pod.Labels = map[string]string{"k8s-app": dnsName}
	pod.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable, Message: "Insufficient cpu"},
	}
	if err := api.Set(pod); err != nil {
		t.Fatal(err)
	}
	causes := (&starter{Task: &Task{API: api}, cluster: &survey{}}).dnsCauses(t.Context())
	if len(causes) != 1 || !causes[0].explains() || !strings.Contains(causes[0].What, "Insufficient cpu") {
		t.Errorf("got %+v", causes)
	}
}
