package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain/draintest"
)

// tenancy is a cluster with random applications, and a random piece of upkeep that is due.
type tenancy struct {
	*site
	random  *rand.Rand
	workers []string
	upkeep  string
	leaving string
	// told is what the plans have said.
	told string
}

var upkeeps = []string{"reboot", "kubelets", "runtime", "remove", "replace"}

func newTenancy(s *site, seed uint64) *tenancy {
	c := &tenancy{site: s, random: rand.New(rand.NewPCG(seed, 1)), upkeep: upkeeps[seed%uint64(len(upkeeps))]}
	s.in.SkipCheck, s.in.NoSnapshot, s.in.AllowOutage = true, true, true
	s.set("Hosts", fmt.Sprint("maxUnavailable: ", 1+c.random.IntN(3)))
	for i := range 2 + c.random.IntN(3) {
		c.workers = append(c.workers, fmt.Sprint("worker-", i+1))
		s.add(c.workers[i], "worker")
	}
	s.apply().exits(0)
	for _, name := range c.workers {
		s.Machines[name].CPU = 2 + c.random.Int64N(3)
		s.Nodes[name].Labels["pool"] = []string{"a", "b"}[c.random.IntN(2)]
		// Applications that start while there are few nodes have all their pods on one of them.
		s.Nodes[name].Cordoned = name != c.workers[0] && c.random.IntN(2) == 0
	}
	for i := range 1 + c.random.IntN(3) {
		s.Applications.Apps = append(s.Applications.Apps, c.randomApp(fmt.Sprint("app", i)))
	}
	s.Applications.Settle()
	for _, name := range c.workers {
		s.Nodes[name].Cordoned = false
	}
	s.Applications.Settle()
	time.Sleep(time.Hour)
	s.Applications.DeadWebhook = c.random.IntN(6) == 0
	c.makeDue()
	return c
}

func (c *tenancy) randomWorker() string { return c.workers[c.random.IntN(len(c.workers))] }

func (c *tenancy) randomApp(name string) *draintest.App {
	a := &draintest.App{Name: name, Replicas: 1 + c.random.IntN(3), CPU: c.random.Int64N(3)}
	switch c.random.IntN(13) {
	case 5:
		a.Daemon, a.CPU, a.Delay = true, 0, 3*time.Minute
	case 6:
		a.Together, a.CPU = true, 0
	case 7:
		a.Spread = true
	case 8:
		a.Pipeline = true
	case 9:
		a.Overlaps = "app0"
	case 10:
		a.MinAvailable, a.Annotations = a.Replicas, excepting("ignore-budget")
	case 11:
		a.Standby, a.Annotations = true, excepting("may-go-down")
	case 0:
		a.MinAvailable = a.Replicas - 1
	case 1:
		for range a.Replicas {
			a.LocalVolumes = append(a.LocalVolumes, c.randomWorker())
		}
	case 2:
		a.NodeSelector = map[string]string{"pool": "a"}
	case 3:
		a.Apart = true
	case 4:
		a.Attached = true
	}
	return a
}

func (c *tenancy) makeDue() {
	switch c.upkeep {
	case "kubelets":
		for _, name := range c.workers {
			c.Machines[name].Kubelet.Running = "v1.37.0"
		}
	case "runtime":
		c.set("Hosts", "software: {containerd: v2.5.0}")
	case "replace":
		c.add("worker-9", "worker")
		fallthrough
	case "remove":
		c.leaving = c.randomWorker()
		c.markAbsent(c.leaving)
	}
}

func (c *tenancy) run() outcome {
	in := c.input()
	in.Confirm = func(_ context.Context, r *cluster.Result) error {
		c.told += c.saw(r, nil).text
		c.audit(&r.Plan)
		return nil
	}
	defer func() { c.After = nil }()
	if c.upkeep == "reboot" {
		return c.saw(cluster.Reboot(c.Context(), in, cluster.RebootOptions{BootedBefore: time.Now()}))
	}
	return c.saw(cluster.Apply(c.Context(), in))
}

// tied reports whether an application can run on only one worker, by its own design.
func (c *tenancy) tied(a *draintest.App) bool {
	if len(a.LocalVolumes) > 0 {
		return len(slices.Compact(slices.Clone(a.LocalVolumes))) == 1
	}
	pool := slices.DeleteFunc(slices.Clone(c.workers), func(name string) bool {
		return c.Nodes[name] != nil && c.Nodes[name].Labels["pool"] != "a"
	})
	return a.NodeSelector != nil && len(pool) == 1
}

// harm runs the upkeep, and judges it by the simulated pods alone. It returns "" if the invariant has held.
func (c *tenancy) harm() (string, outcome) {
	pods := c.Applications
	before, excused := map[string]int{}, map[string]bool{}
	for _, a := range pods.Apps {
		before[a.Name], excused[a.Name] = pods.Ready(a), a.Replicas == 1 || c.tied(a) || a.Together || a.Standby
	}
	o := c.run()
	if o.code == faults.CodeUnsafe && strings.Contains(o.text, "--allow-data-loss") && len(c.Changes) == 0 {
		c.in.AllowDataLoss = true
		o = c.run()
	}
	time.Sleep(time.Minute)
	pods.Settle()
	for _, a := range pods.Apps {
		lostItsData := slices.Contains(a.LocalVolumes, c.leaving) && c.in.AllowDataLoss
		switch down := slices.Contains(pods.Outages, a.Name); {
		case o.code == faults.CodeTimeout && !pods.DeadWebhook && (a.Pipeline || a.Together) && strings.Contains(o.text, a.Name+" has no"):
			return a.Name + " has stopped a drain that kubectl would finish", o
		case a.Pipeline:
		case down && !excused[a.Name] && !lostItsData:
			return a.Name + " was down", o
		case down && c.leaving != "" && !strings.Contains(c.told, "/"+a.Name+" "):
			return a.Name + " was down, which the plan has not said", o
		case o.code == 0 && before[a.Name] > 0 && pods.Ready(a) == 0 && !lostItsData && !strings.Contains(c.told, a.Name+" will be down without"):
			return a.Name + " has not come back, but the run is done", o
		}
	}
	for name, n := range c.Nodes {
		if n.Drained {
			return name + " is still cordoned", o
		}
	}
	return "", o
}

func withTenancy(t *testing.T, seed uint64, test func(*tenancy)) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour)
		test(newTenancy(newSite(t, "single"), seed))
	})
}

func TestUpkeepTakesNoApplicationDown(t *testing.T) {
	codes := map[faults.Code]int{}
	for seed := range *seeds {
		withTenancy(t, seed, func(c *tenancy) {
			harm, o := c.harm()
			codes[o.code]++
			if harm != "" {
				var apps []string
				for _, a := range c.Applications.Apps {
					apps = append(apps, fmt.Sprintf("%+v on %q", *a, c.Applications.Hosts(a)))
				}
				t.Errorf("seed %d, %s: %s\n%s\n%s\n%s", seed, c.upkeep, harm, strings.Join(apps, "\n"), strings.Join(c.Changes, "\n"), o.text)
			}
		})
	}
	t.Log("runs by exit code:", codes)
	if codes[0] < int(*seeds)/2 || codes[faults.CodeUnsafe] == 0 {
		t.Errorf("most runs should be done, and some refused; by exit code: %v", codes)
	}
}

func TestHarmToApplicationsIsNoticedWithoutTheInvariant(t *testing.T) {
	var harm string
	for seed := uint64(0); !strings.HasSuffix(harm, "was down") && seed < *seeds; seed++ {
		withTenancy(t, seed, func(c *tenancy) {
			c.in.Unchecked = verify.Available
			harm, _ = c.harm()
		})
	}
	if !strings.HasSuffix(harm, "was down") {
		t.Error("no scenario depends on the invariant")
	}
}
