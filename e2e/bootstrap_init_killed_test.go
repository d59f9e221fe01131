//go:build linux && e2e

package e2e

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// initSteps returns the steps of init. The first phase only checks. The last one only prints, and
// may end too early to be killed.
func initSteps(t *testing.T) []killStep {
	const ms = time.Millisecond
	spans := []point{
		{"etcd/local", "started", 10 * ms}, {"control-plane/apiserver", "started", 10 * ms}, {"kubelet-start", "started", 30 * ms},
		{"wait-control-plane", "started", 2300 * ms},
		{"upload-certs", "started", 10 * ms}, {"bootstrap-token", "started", 10 * ms}, {"addon/coredns", "started", 10 * ms},
	}
	return slices.Concat(
		atEvents("started", leaves[1]), // the journal is written
		atEvents("finished", leaves[1:len(leaves)-1]...),
		[]killStep{inPhase("wait-control-plane", "etcd-has-data", "[ -d /var/lib/etcd/member ]"), seededMoment(t, spans...)})
}

// repetitions is how often a test repeats an event whose effect varies. A benchmark wants the worst of more.
func repetitions() int {
	if budget.Strict() {
		return 10
	}
	return 3
}

// seeded returns the random numbers of the seed in HACTL_SEED.
func seeded(t *testing.T) *rand.Rand {
	t.Helper()
	return seededOr(t, 1)
}

// seededOr is seeded with the seed for a run without HACTL_SEED.
func seededOr(t *testing.T, seed uint64) *rand.Rand {
	t.Helper()
	if s, err := strconv.ParseUint(os.Getenv("HACTL_SEED"), 10, 64); err == nil {
		seed = s
	}
	t.Logf("HACTL_SEED=%d repeats this choice", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// TestKill interrupts init after each step, in several ways, and runs the same
// command again: each time the node becomes healthy without a reset.
func TestKill(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "kill", ControlPlanes: 1})
	cp := lab.Node("cp-1")
	flags := []string{"init", "--control-plane-endpoint", lab.Endpoint(), "--upload-certs", "--pod-network-cidr", podCIDR, "-o", "json"}
	used := false
	fresh := func(t *testing.T) {
		if used {
			wipe(t, lab, cp)
		}
		used = true
	}
	t.Run("Interrupt", func(t *testing.T) { fresh(t); interrupt(t, lab, cp, flags) })
	t.Run("PowerCut", func(t *testing.T) { fresh(t); powerCut(t, lab, cp, flags) })
	for _, s := range sample(t, initSteps(t)) {
		t.Run(s.String(), func(t *testing.T) {
			fresh(t)
			o := interruptAfter(t, cp, s, func(r *running) { r.signal(syscall.SIGKILL) }, flags...)
			if o.code != 128+int(syscall.SIGKILL) {
				t.Fatalf("the kill came too late or not at all: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
			}
			runAgain(t, lab, cp, flags)
		})
	}
}

// runAgain runs the same command again and checks the node.
func runAgain(t *testing.T, lab *nodes.Lab, n *nodes.Node, flags []string) {
	t.Helper()
	o := hactl(t, n, flags...)
	if o.code != 0 {
		t.Fatalf("the second run: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	if err := lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	kubectl(t, n, "wait", "--for=condition=Ready", "node/"+n.Name(), "--timeout=60s")
	if got := kubectl(t, n, "get", "--raw", "/readyz"); got != "ok" {
		t.Errorf("/readyz answers %q", got)
	}
	files(t, n)
	if err := n.CheckLeftovers(t.Context(), "/"); err != nil {
		t.Error(err)
	}
	var r initResult
	result(t, o.stdout, &r)
	// The token of a killed upload expires by itself.
	joins := 0
	for _, s := range list(t, n, "secrets", "--field-selector=type=bootstrap.kubernetes.io/token") {
		if data, ok := s["data"].(object); ok && data["usage-bootstrap-authentication"] != nil {
			joins++
		}
	}
	if joins != 1 || r.Join.Token == "" || r.CertificateKey == "" {
		t.Errorf("%d tokens to join with, result %+v", joins, r.Join)
	}
}

// interrupt sends an interrupt during the longest phase.
func interrupt(t *testing.T, lab *nodes.Lab, n *nodes.Node, flags []string) {
	p := point{"wait-control-plane", "started", 600 * time.Millisecond}
	o := interruptAt(t, n, p, func(r *running) { r.signal(syscall.SIGINT) }, flags...)
	if o.code != 130 {
		t.Errorf("exit code %d, want 130", o.code)
	}
	all := events(t, o.stdout)
	last := all[len(all)-1]
	if last.Type != "error" || last.Code != 130 || !strings.Contains(strings.Join(last.Fix, " "), "the same command again") {
		t.Errorf("the last line is %+v, want an error that says to run the same command again", last)
	}
	t.Logf("%+v", last)
	runAgain(t, lab, n, flags)
}

// powerCut cuts the node's power during the run.
func powerCut(t *testing.T, lab *nodes.Lab, n *nodes.Node, flags []string) {
	p := point{"upload-config/kubelet", "started", 0}
	interruptAt(t, n, p, func(r *running) {
		if err := n.PowerOff(t.Context()); err != nil {
			t.Error(err)
		}
	}, flags...)
	if err := n.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	runAgain(t, lab, n, flags)
}
