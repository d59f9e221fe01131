//go:build linux && e2e && soak

package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// patroniCheck returns drainChecks with the first entry of the example.
func patroniCheck(t *testing.T) string {
	example, err := os.ReadFile("../docs/examples/drain-checks.yaml")
	fatalIf(t, err)
	_, checks, _ := strings.Cut(string(example), "\ndrainChecks:\n")
	patroni, _, _ := strings.Cut(checks, "# Not tested")
	return "drainChecks:\n" + patroni
}

// earlyEvictions returns what Patroni has said of its members at those evictions since the last call at which
// it had no synchronous standby. Each pod must have been evicted once.
func (l *realLab) earlyEvictions(t *testing.T) (early []string) {
	for _, n := range l.planes[:2] {
		members := must(t, n, "sh", "-c", "cat /srv/postgres-*/evictions && rm /srv/postgres-*/evictions")
		if strings.Count(members, `"members"`) != 1 {
			t.Fatalf("the pod on %s has not noted one eviction: %s", n.Name(), members)
		}
		if !strings.Contains(members, `"sync_standby"`) {
			early = append(early, members)
		}
	}
	return early
}

// switchesQuickly judges a run with the check, by the longest gap between two writes.
func (l *realLab) switchesQuickly(t *testing.T, gap time.Duration) {
	if early := l.earlyEvictions(t); len(early) > 0 {
		t.Errorf("a pod was evicted without a synchronous standby: %s", early)
	}
	if limit := budget.Time(5 * time.Second); gap > limit {
		t.Errorf("PostgreSQL has taken no write for %s; the limit is %s", gap, limit)
	}
}

// TestPatroni repeats the part of an upgrade that drains, the kubelets', under Patroni on two workers.
func TestPatroni(t *testing.T) {
	s := startOlder(t, "patroni", "single", func(f *fleetLab) {
		f.file += "- {name: worker-1, address: 10.0.0.21}\n- {name: worker-2, address: 10.0.0.22}\n"
	})
	l := &realLab{s, []*nodes.Node{s.Node("worker-1"), s.Node("worker-2")}}
	const apply, kubelet = "apply --allow-outage --no-snapshot --skip-check", `kubelet=$(readlink /proc/$(pidof -s kubelet)/exe); `
	l.edit(t, l.Versions().Kubernetes, l.Next().Kubernetes)
	l.cluster(t, apply+" --yes", 1, "stops before the kubelets")
	onEach(t, l.planes, kubelet+"cp $kubelet /root/old-kubelet")
	l.install(t, "postgres")
	upgrade := func(t *testing.T) time.Duration {
		onEach(t, l.planes, kubelet+"cmp -s /root/old-kubelet $kubelet || { install /root/old-kubelet $kubelet; systemctl restart kubelet; }")
		kubectl(t, l.cp, "wait", "nodes", "worker-1", "worker-2", "--for=jsonpath={.status.nodeInfo.kubeletVersion}="+l.Versions().Kubernetes, "--timeout=1m")
		l.awaitStandby(t)
		gap := l.writing(t, func() { l.change(t, apply+" --adopt-kubelets") })
		runsRelease(t, l.planes[1], l.Next())
		return gap
	}
	t.Run("WithoutTheCheck", func(t *testing.T) {
		for range 3 { // Patroni looks every ten seconds, so it can be lucky
			upgrade(t)
			early := l.earlyEvictions(t)
			if len(early) == 0 {
				continue
			}
			log := kubectl(t, l.cp, "logs", "postgres-0")
			t.Logf("at the leader's eviction: %s\nthe standby's log:\n%s", early, log)
			if !strings.Contains(log, "i am not the healthiest node") {
				t.Error("the standby has not declined to take over")
			}
			return
		}
		t.Error("the standby was synchronous at each eviction, so the check proves nothing")
	})
	l.edit(t, "\nhosts:", "\n"+patroniCheck(t)+"hosts:")
	for range 3 {
		t.Run("WithTheCheck", func(t *testing.T) { l.switchesQuickly(t, upgrade(t)) })
	}
}
