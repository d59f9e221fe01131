package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain/draintest"
	"github.com/hactl/hactl/phases/health/check"
)

func excepting(words string) map[string]string { return map[string]string{"hactl.io/drain": words} }

// withShapes runs a test on one control plane and some workers.
func withShapes(t *testing.T, workers int, apps []*draintest.App, test func(*site)) {
	simulate(t, "single", func(s *site) {
		s.in.AllowOutage, s.in.SkipCheck = true, true
		s.add("worker-1", "worker")
		s.withApps(workers, apps...)
		test(s)
		s.noCordon()
	})
}

func TestDaemonSetStaysAvailable(t *testing.T) {
	ingress := &draintest.App{Name: "ingress", Daemon: true, Delay: 4 * time.Minute}
	withShapes(t, 3, []*draintest.App{ingress}, func(s *site) {
		s.rebootAll().exits(0)
		s.noOutage()
		equal(t, "ready pods", 3, s.Applications.Ready(ingress))
	})
}

func TestClosedBudget(t *testing.T) {
	withShapes(t, 2, []*draintest.App{{Name: "db", Replicas: 1, MinAvailable: 1}}, func(s *site) {
		s.markAbsent("worker-1")
		s.showPlan().exits(0, "the disruption budget db, which allows no eviction", "hactl.io/drain=ignore-budget")
		s.in.AllowDisruption = true
		s.apply().exits(faults.CodeTimeout, "hactl.io/drain=ignore-budget")
		s.in.AllowDisruption = false
		s.set("Hosts", "drainExceptions: [{workload: shop/db, allow: [ignore-budget]}, {workload: shop/bd, allow: [not-awaited]}]")
		s.showPlan().exits(0, "Deployment shop/db has the exception ignore-budget", "the exception for shop/bd matches no pod")
		s.apply().exits(0)
	})
}

func TestAnExceptionIsForOneWorkload(t *testing.T) {
	flux := &draintest.App{Name: "flux", Replicas: 2, Standby: true}
	withShapes(t, 2, []*draintest.App{flux, {Name: "web", Replicas: 2}}, func(s *site) {
		o := s.rebootAll().exits(faults.CodeUnsafe, "deployment/flux hactl.io/drain=may-go-down")
		o.unchanged()
		if strings.Index(o.text, "--allow-disruption") < strings.Index(o.text, "may-go-down") {
			t.Errorf("the widest way out is not the last:\n%s", o.text)
		}
		flux.Annotations = excepting("may-go-dwon")
		s.rebootAll().exits(faults.CodeUsage, "shop/flux is misspelled", "may-go-dwon").unchanged()
		flux.Annotations = excepting("may-go-down")
		s.rebootAll().exits(0)
		equal(t, "outages", []string{"flux"}, slices.Compact(s.Applications.Outages))
	})
}

func TestNoAnnotationKeepsAHost(t *testing.T) {
	for _, words := range []string{"leave-in-place", "never"} {
		withShapes(t, 2, []*draintest.App{{Name: "web", Replicas: 2}}, func(s *site) {
			s.Applications.Annotations = excepting(words)
			s.rebootAll()
			equal(t, "evictions", nil, s.Applications.Evictions)
			s.markAbsent("worker-1")
			s.apply().exits(0)
			s.noOutage()
		})
	}
}

func TestARepeatedRunRemembers(t *testing.T) {
	for name, wayOut := range map[string]func(*site, *draintest.App){
		"ScaledDown": func(_ *site, a *draintest.App) { a.Replicas = 2 },
		"Deleted":    func(s *site, _ *draintest.App) { s.Applications.Apps = nil },
		"Annotated":  func(_ *site, a *draintest.App) { a.Annotations = excepting("not-awaited") },
		"Regardless": func(s *site, _ *draintest.App) { s.in.AllowDisruption = true },
	} {
		vault := &draintest.App{Name: "vault", Replicas: 3, LocalVolumes: []string{"worker-3", "worker-2", "worker-1"}}
		withShapes(t, 3, []*draintest.App{vault}, func(s *site) {
			vault.Crashes = true
			same := cluster.RebootOptions{BootedBefore: time.Now()}
			s.reboot(same).exits(faults.CodeTimeout, "2 of 3 pods are ready")
			s.reboot(same).exits(faults.CodeTimeout, "since the drain of worker-1")
			s.apply().exits(faults.CodeTimeout, "since the drain of worker-1")
			equal(t, name+": evictions", []string{"vault-2"}, s.Applications.Evictions)
			vault.Crashes = false
			wayOut(s, vault)
			s.reboot(same).exits(0)
			equal(t, name+": records", 0, len(s.Applications.ConfigMaps))
		})
	}
}

func TestRemovalWithStrictSpreading(t *testing.T) {
	web := &draintest.App{Name: "web", Replicas: 2, Spread: true}
	withShapes(t, 2, []*draintest.App{web}, func(s *site) {
		s.markAbsent("worker-1")
		s.apply().exits(0)
		equal(t, "ready pods", 2, s.Applications.Ready(web))
	})
}

func TestABadBootReachesOneHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(1)
		s.After = func(string) {
			if s.Nodes["cp-1"].Drained {
				s.Machines["cp-1"].Breaks = check.DNS
			}
		}
		same := cluster.RebootOptions{BootedBefore: time.Now()}
		s.reboot(same).exits(faults.CodeFailed, "no further node").neverRan("cp-2: hactl node reboot")
		s.reboot(same).exits(faults.CodeFailed, "since the last change of cp-1").neverRan("cp-2: hactl node reboot")
		s.Machines["cp-1"].Breaks = ""
		s.reboot(same).exits(0)
	})
}

func TestABadConfigurationIsTakenBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.withApps(1)
		before := len(s.Config.Scheduler.ExtraArgs)
		s.After = func(string) {
			s.Machines["cp-1"].Breaks = ""
			if len(s.Config.Scheduler.ExtraArgs) > before {
				s.Machines["cp-1"].Breaks = check.DNS
			}
		}
		s.set("ClusterConfiguration", `scheduler: {extraArgs: [{name: v, value: "9"}]}`)
		s.apply().exits(faults.CodeFailed, "rolled back: cp-1").neverRan("cp-2: hactl node refresh")
		equal(t, "the scheduler's flags", before, len(s.Config.Scheduler.ExtraArgs))
	})
}
