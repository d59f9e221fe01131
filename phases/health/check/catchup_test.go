package check

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// lateProxy has a test pod whose probe of the Service succeeds from a moment on.
type lateProxy struct {
	kube.API
	from time.Time
}

func (a lateProxy) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	pods, is := list.(*corev1.PodList)
	if !is {
		return a.API.List(ctx, list, namespace, selector)
	}
	p := corev1.Pod{Spec: corev1.PodSpec{NodeName: "n"}}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "service", Ready: time.Now().After(a.from), State: running}}
	pods.Items = []corev1.Pod{p}
	return nil
}

// catchUps have a new Service that works after a pause, and perhaps another path that never does.
var catchUps = map[string]struct {
	limit, pause, most   time.Duration
	otherFails, isBroken bool
}{
	"OnePause":   {limit: 5 * time.Minute, pause: 30 * time.Second, most: time.Minute},
	"TwoPauses":  {limit: 5 * time.Minute, pause: 2 * time.Minute, most: 150 * time.Second},
	"Stuck":      {limit: 5 * time.Minute, pause: 4 * time.Minute, most: 200 * time.Second, isBroken: true},
	"ShortLimit": {limit: 20 * time.Second, pause: time.Minute, most: 30 * time.Second, isBroken: true},
	"OtherFails": {limit: 5 * time.Minute, pause: 2 * time.Minute, most: 80 * time.Second, otherFails: true, isBroken: true},
}

func TestKubeletsWaitForAProxyThatBacksOff(t *testing.T) {
	for name, c := range catchUps {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				api := lateProxy{kubetest.NewMemory(), began.Add(c.pause)}
				probes := []remoteProbe{{"service", NodeToService, "10.96.0.9:80"}}
				if c.otherFails {
					probes = append(probes, remoteProbe{"dns", NodeToService, "10.96.0.10:53"})
				}
				s := &starter{Task: &Task{}, api: api, remote: map[string][]remoteProbe{"n": probes}}
				s.API, s.Limit, s.Setup.ID, s.Setup.Namespace = api, c.limit, "run", "kube-system"
				s.Setup.Pods = []Target{{Node: "n", Pod: "pod"}}
				if path := s.awaitRemoteProbes(t.Context())[0]; (path.State == Broken) != c.isBroken || time.Since(began) > c.most {
					t.Errorf("after %s: %+v", time.Since(began), path)
				}
			})
		})
	}
}

func TestPodsWaitForAProxyThatBacksOff(t *testing.T) {
	for name, c := range catchUps {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				failsIf := func(fails bool) error {
					if fails {
						return errors.New("no answer")
					}
					return nil
				}
				task := &Task{}
				task.Limit = c.limit
				paths := task.tryAllAndCatchUp(t.Context(), []attempt{
					{Path{Kind: PodToPod}, func(context.Context) error { return failsIf(c.otherFails) }},
					{Path{Kind: DNS}, func(context.Context) error { return failsIf(time.Since(began) < c.pause) }},
					{Path{Kind: Service}, func(context.Context) error { return failsIf(time.Since(began) < c.pause) }},
				})
				broken := []bool{paths[0].State == Broken, paths[1].State == Broken, paths[2].State == Broken}
				if !slices.Equal(broken, []bool{c.otherFails, c.isBroken, c.isBroken}) || time.Since(began) > c.most {
					t.Errorf("after %s: %+v", time.Since(began), paths)
				}
			})
		})
	}
}
