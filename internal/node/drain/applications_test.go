package drain_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/node/drain/draintest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// site is a cluster whose applications have all started on w-1, before w-2 and w-3 came.
type site struct {
	*draintest.Cluster
	nodes   draintest.FixedNodes
	drain   drain.Node
	leaving []string
}

func newSite(apps ...*draintest.App) *site {
	nodes := draintest.FixedNodes{{Name: "w-1", CPU: 4, Labels: map[string]string{"disk": "fast"}}, {Name: "w-2", CPU: 4}, {Name: "w-3", CPU: 4}}
	c := &draintest.Cluster{Lock: &sync.Mutex{}, Nodes: nodes[:1], Apps: apps}
	c.Settle()
	c.Nodes = nodes
	c.Settle()
	time.Sleep(time.Hour)
	return &site{Cluster: c, nodes: nodes, drain: drain.Node{API: draintest.API{Cluster: c}, Name: "w-1", Limit: 5 * time.Minute}}
}

// evict returns the exit code, and all that the user reads.
func (s *site) evict(ctx context.Context) (code faults.Code, text string) {
	ctx = workflow.Reporting(ctx, "drain", func(e workflow.Event) {
		if e.Kind == workflow.Warning {
			text += e.Reason + "\n"
		}
	}, time.Now)
	err := s.drain.EvictBeforeRemoval(ctx, s.leaving)
	if fault, is := errors.AsType[*faults.Fault](err); is {
		return fault.Code(), text + fmt.Sprint(err, fault.Fixes.Texts())
	}
	if err != nil {
		return faults.CodeFailed, err.Error()
	}
	return 0, text
}

func TestApplicationsDuringADrain(t *testing.T) {
	type app = draintest.App
	fast := map[string]string{"disk": "fast"}
	leaves := func(s *site) { s.leaving = []string{"w-1"} }
	deadWebhook := func(s *site) { s.DeadWebhook = true }
	full := func(s *site) { s.nodes[1].CPU, s.nodes[2].Cordoned = 0, true }
	asKubelet := func(s *site) { s.drain.API = draintest.API{Cluster: s.Cluster, Kubelet: "w-1"} }
	regardless := func(s *site) { s.drain.AllowDisruption = true }
	overlapping := func(s *site) {
		s.Apps = append(s.Apps, &app{Name: "queue", Replicas: 2, Overlaps: "web"})
		s.Settle()
	}
	cases := map[string]struct {
		reason string
		app    app
		setUp  []func(*site)
		code   faults.Code
		says   string
		down   bool
	}{
		"BothHere":      {reason: "one pod goes ahead", app: app{Replicas: 2}},
		"Together":      {reason: "none can go ahead", app: app{Replicas: 2, Together: true}, down: true, says: "so they move together"},
		"Pipeline":      {reason: "nothing replaces its pods", app: app{Replicas: 2, Pipeline: true}, setUp: []func(*site){leaves}, down: true},
		"Overlap":       {reason: "the other's pods are no replicas", app: app{Replicas: 2}, setUp: []func(*site){overlapping}},
		"Single":        {reason: "a consequence", app: app{Replicas: 1}, down: true, says: "Deployment shop/web will be down while it moves from w-1: it has a single replica"},
		"Selector":      {reason: "a consequence", app: app{Replicas: 2, NodeSelector: fast}, down: true, says: "will be down with w-1: no other node may run it"},
		"LocalVolume":   {reason: "a consequence", app: app{Replicas: 1, LocalVolumes: []string{"w-1"}}, down: true, says: "StatefulSet shop/web will be down with w-1: its volume web-0 is on this node"},
		"Spread":        {reason: "the other replicas serve", app: app{Replicas: 3, Apart: true}},
		"DeadWebhook":   {reason: "nothing would come back", app: app{Replicas: 1}, setUp: []func(*site){deadWebhook}, code: faults.CodeUnsafe, says: "pods.policy.example.com"},
		"Regardless":    {reason: "the operator's choice", app: app{Replicas: 2}, setUp: []func(*site){deadWebhook, regardless}, down: true, says: "will be down"},
		"NoRoom":        {reason: "two replicas ask for more", app: app{Replicas: 2, CPU: 1}, setUp: []func(*site){full}, code: faults.CodeUnsafe, says: "w-2 lacks cpu, w-3 is cordoned"},
		"NoRoomSingle":  {reason: "a consequence", app: app{Replicas: 1, CPU: 1}, setUp: []func(*site){full}, down: true, says: "no other node has room"},
		"RoomForOne":    {reason: "that keeps it available", app: app{Replicas: 2, CPU: 2}, setUp: []func(*site){full, func(s *site) { s.nodes[1].CPU = 2 }}},
		"Crashing":      {reason: "the last pod stays", app: app{Replicas: 2}, setUp: []func(*site){func(s *site) { s.Apps[0].Crashes = true }}, code: faults.CodeTimeout, says: "Deployment shop/web has no ready pod on another node"},
		"Tolerant":      {reason: "each pod is evicted once", app: app{Replicas: 1, Tolerant: true, NodeSelector: fast}, down: true, says: "despite its cordon"},
		"Attached":      {reason: "the drain waits for the volume", app: app{Replicas: 1, Attached: true}, down: true},
		"StuckVolume":   {reason: "it would be held for six minutes", app: app{Replicas: 1, Attached: true}, setUp: []func(*site){func(s *site) { s.StuckVolumes = true }}, down: true, code: faults.CodeTimeout, says: "the volume web-0 of StatefulSet shop/web is still attached"},
		"LeavesTied":    {reason: "it would never come back", app: app{Replicas: 1, NodeSelector: fast}, setUp: []func(*site){leaves}, code: faults.CodeUnsafe, says: "no other node may run it"},
		"LeavesSmaller": {reason: "it stays available", app: app{Replicas: 3, Apart: true}, setUp: []func(*site){leaves}, says: "will keep only 2 of 3 pods"},
		"LeavesCrashed": {reason: "the node is still there for it", app: app{Replicas: 1}, setUp: []func(*site){leaves, func(s *site) { s.Apps[0].Crashes = true }}, down: true, code: faults.CodeTimeout, says: "Deployment shop/web has not come back"},
		"Kubelet":       {reason: "the Service shows the replacement", app: app{Replicas: 2}, setUp: []func(*site){asKubelet}, says: "hactl node drain --dry-run w-1"},
		"KubeletTied":   {reason: "it cannot wait for ever", app: app{Replicas: 2, NodeSelector: fast}, setUp: []func(*site){asKubelet}, down: true, says: "no other node has taken its pod"},
		"KubeletHook":   {reason: "a mirror pod reaches the webhook", app: app{Replicas: 2}, setUp: []func(*site){asKubelet, deadWebhook}, code: faults.CodeUnsafe, says: "--allow-disruption"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.app.Name = "web"
				s := newSite(&c.app)
				for _, setUp := range c.setUp {
					setUp(s)
				}
				code, text := s.evict(t.Context())
				if code != c.code || !strings.Contains(text, c.says) {
					t.Errorf("%s: exit code %d, want %d and %q:\n%s", c.reason, code, c.code, c.says, text)
				}
				if down := len(s.Outages) > 0; down != c.down {
					t.Errorf("%s: down is %v after evicting %q", c.reason, down, s.Evictions)
				}
				if s.nodes[0].Cordoned != (code == 0) {
					t.Errorf("cordoned is %v after exit code %d", s.nodes[0].Cordoned, code)
				}
				if code == faults.CodeUnsafe && len(s.Evictions) > 0 || len(s.Evictions) > c.app.Replicas {
					t.Errorf("%s: evicted %q", c.reason, s.Evictions)
				}
			})
		})
	}
}

func TestLastReadyPodOfADegradedWorkload(t *testing.T) {
	for age, want := range map[time.Duration]faults.Code{0: 0, time.Hour: faults.CodeUnsafe} {
		synctest.Test(t, func(t *testing.T) {
			web := &draintest.App{Name: "web", Replicas: 1}
			s := newSite(web)
			web.Replicas, web.Crashes = 2, age > 0
			s.Advance()
			time.Sleep(age)
			if code, text := s.evict(t.Context()); code != want || len(s.Outages) > 0 {
				t.Errorf("with a second pod of age %s: exit code %d, want %d; outages %q:\n%s", age, code, want, s.Outages, text)
			}
		})
	}
}

func TestDrainAfterAnotherKubeletHasRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := &draintest.App{Name: "web", Replicas: 1, Apart: true}
		s := newSite(web)
		web.Replicas = 2
		s.Settle()
		time.Sleep(time.Hour)
		s.RestartKubelet(s.Hosts(web)[1])
		if ready := s.Ready(web); ready != 1 {
			t.Fatalf("%d pods on %q are ready", ready, s.Hosts(web))
		}
		if code, text := s.evict(t.Context()); code != 0 || len(s.Outages) > 0 {
			t.Errorf("exit code %d; outages %q:\n%s", code, s.Outages, text)
		}
	})
}

func TestUnavailableWorkloadBlocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(&draintest.App{Name: "web", Replicas: 2, Crashes: true})
		s.DeadWebhook = true
		if code, text := s.evict(t.Context()); code != 0 || text != "" {
			t.Errorf("exit code %d:\n%s", code, text)
		}
	})
}

// A pod that would have moved to another leaving node would be evicted twice.
func TestLeavingNodesAreCordonedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := &draintest.App{Name: "web", Replicas: 3}
		s := newSite(web, &draintest.App{Name: "db", LocalVolumes: []string{"w-1", "w-3"}})
		s.leaving = []string{"w-1", "w-2"}
		forecast, err := drain.Forecast(t.Context(), s.drain.API, s.leaving, s.leaving, drain.Consent{})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(forecast.Nodes[0].Volumes, forecast.Nodes[1].Volumes); got != "[{db-0 shop/db-0}] []" {
			t.Errorf("the only copies are %s, though no pod uses them", got)
		}
		if code, text := s.evict(t.Context()); code != 0 {
			t.Fatal(text)
		}
		if diff := cmp.Diff([]string{"w-3", "w-3", "w-3"}, s.Hosts(web)); diff != "" || s.Ready(web) != 3 {
			t.Errorf("%d pods are ready; their nodes (-want +got):\n%s", s.Ready(web), diff)
		}
	})
}

// flaky fails writes as a webhook does that is out of reach for a while.
type flaky struct {
	draintest.API
	until time.Time
}

func (f *flaky) failure() error {
	if time.Now().Before(f.until) {
		return apierrors.NewInternalError(errors.New("failed calling webhook"))
	}
	return nil
}

func (f *flaky) Update(ctx context.Context, object kube.Object) error {
	if err := f.failure(); err != nil {
		return err
	}
	defer func() { f.until = time.Now().Add(time.Minute) }() // for the evictions
	return f.API.Update(ctx, object)
}

func (f *flaky) Evict(ctx context.Context, p *corev1.Pod) error {
	if err := f.failure(); err != nil {
		return err
	}
	return f.API.Evict(ctx, p)
}

func TestFailingWebhookIsAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(&draintest.App{Name: "web", Replicas: 2})
		api := &flaky{API: draintest.API{Cluster: s.Cluster}, until: time.Now().Add(time.Minute)}
		s.drain.API = api
		if code, text := s.evict(t.Context()); code != 0 {
			t.Fatal(text)
		}
		api.until = time.Now().Add(time.Minute)
		if err := s.drain.Undo(t.Context()); err != nil || s.nodes[0].Cordoned {
			t.Errorf("the node stays cordoned: %v", err)
		}
	})
}

// quota refuses every pod, and has a ResourceQuota with this status.
type quota struct {
	draintest.API
	status string
}

func (quota) Admit(context.Context, *corev1.Pod) error {
	return apierrors.NewForbidden(corev1.Resource("pods"), "web", errors.New("no"))
}

func (q quota) Raw(ctx context.Context, path string) ([]byte, error) {
	if strings.Contains(path, "resourcequotas") {
		return []byte(`{"items": [{"status": ` + q.status + `}]}`), nil
	}
	return q.API.Raw(ctx, path)
}

// A full quota refuses the dry run, but has room once the old pod has gone.
func TestFullQuotaIsNoRefusal(t *testing.T) {
	for status, want := range map[string]faults.Code{
		`{"hard": {"requests.cpu": "1500m"}, "used": {"requests.cpu": "1"}}`: 0,
		`{"hard": {"pods": "1"}, "used": {"pods": "1"}}`:                     0,
		`{"hard": {"pods": "0"}, "used": {"pods": "1"}}`:                     faults.CodeUnsafe,
		`{"hard": {"pods": "9"}, "used": {"pods": "1"}}`:                     faults.CodeUnsafe,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(&draintest.App{Name: "web", Replicas: 1, CPU: 1})
			s.drain.API = quota{draintest.API{Cluster: s.Cluster}, status}
			if code, text := s.evict(t.Context()); code != want {
				t.Errorf("%s: exit code %d, want %d:\n%s", status, code, want, text)
			}
		})
	}
}

// counting records the paths of the lists of pods.
type counting struct {
	draintest.API
	lists *[]string
}

func (c counting) Raw(ctx context.Context, path string) ([]byte, error) {
	if strings.Contains(path, "/pods") {
		*c.lists = append(*c.lists, path)
	}
	return c.API.Raw(ctx, path)
}

func TestQuestionsDoNotGrowWithFullNodes(t *testing.T) {
	var counts []int
	for _, size := range []int{50, 200} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(&draintest.App{Name: "web", Replicas: 2, CPU: 1})
			nodes := slices.Clone(s.nodes[:1])
			for i := range size {
				nodes = append(nodes, draintest.Node{Name: fmt.Sprint("full-", i)})
			}
			s.Nodes = nodes
			var lists []string
			api := counting{draintest.API{Cluster: s.Cluster}, &lists}
			if _, err := drain.Forecast(t.Context(), api, []string{"w-1"}, nil, drain.Consent{}); err != nil {
				t.Fatal(err)
			}
			counts = append(counts, len(lists))
		})
	}
	if counts[0] != counts[1] {
		t.Errorf("the numbers of lists of pods are %v", counts)
	}
}

func TestARepeatedDrainSendsNoSecondPodAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := &draintest.App{Name: "web", Replicas: 3}
		s := newSite(web)
		web.Crashes, s.drain.Remember = true, true
		for range 2 {
			code, text := s.evict(t.Context())
			if code != faults.CodeTimeout || s.Ready(web) != 2 || !strings.Contains(text, "web-4 is not ready") {
				t.Errorf("exit code %d with %d ready pods:\n%s", code, s.Ready(web), text)
			}
		}
	})
}
