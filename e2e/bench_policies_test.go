//go:build linux && e2e && soak

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
)

// TestPolicyCosts measures the controller of a node with 100 pods and 50 policies.
func TestPolicyCosts(t *testing.T) {
	const (
		pods, policies = 100, 50
		maxMiB         = 64
		maxPercent     = 2
		// rest has two of the controller's periodic syncs.
		rest   = 2 * time.Minute
		policy = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: app-%[1]d, namespace: vault}, spec: {
  podSelector: {matchExpressions: [{key: app, operator: In, values: [app-%[1]d, app-%[2]d]}]},
  ingress: [{from: [{podSelector: {matchLabels: {app: app-%[3]d}}}], ports: [{port: 8080}]}]}}`
	)
	l := startPolicyLab(t, "policy-costs")
	l.change(t, "apply")
	l.startPods(t)
	objects := []string{fmt.Sprintf(denyIngress, "vault")}
	for i := range policies - len(objects) {
		objects = append(objects, fmt.Sprintf(policy, i, i+policies, i+1))
	}
	for i := range pods - len([]string{"database", "near"}) {
		objects = append(objects, echoPod("vault", fmt.Sprint("app-", i), "worker-1"))
	}
	l.create(t, strings.Join(objects, "\n---\n"))
	kubectl(t, l.cp, "-n", "vault", "wait", "--for=condition=Ready", "pod", "--all", "--timeout=10m")
	l.vaultIs(t, "closed", "among 100 pods")

	before := l.controllerUsage(t)
	time.Sleep(rest)
	after := l.controllerUsage(t)
	percent := 100 * (after.CPU.UsageCoreNanoSeconds.Value - before.CPU.UsageCoreNanoSeconds.Value) / (after.CPU.Timestamp - before.CPU.Timestamp)
	mebibytes := after.Memory.WorkingSetBytes.Value / (1 << 20)
	t.Logf("at rest, the controller needs %.0f MiB and %.1f%% of a core", mebibytes, percent)

	var gaps []time.Duration
	for i := range 5 {
		gaps = append(gaps, l.startWatched(t, fmt.Sprint("new-", i)).Round(10*time.Millisecond))
	}
	slices.Sort(gaps)
	t.Logf("new pods were open for %s", gaps)
	if longest := gaps[len(gaps)-1]; longest > budget.Time(10*time.Second) {
		t.Errorf("a new pod was open for %s", longest)
	}
	if budget.Strict() && (mebibytes > maxMiB || percent > maxPercent) {
		t.Errorf("want at most %d MiB and %d%% of a core", maxMiB, maxPercent)
	}
}

// startWatched creates a pod in the vault, and returns the time from the first to the last connection that it accepts.
// The pod near knocks at the next free address from before the creation, so that no part of the gap is missed.
func (l policyLab) startWatched(t *testing.T, name string) time.Duration {
	t.Helper()
	reserved := must(t, l.worker, "sh", "-c", "cat /run/cni/networks/hactl-flannel/last_reserved_ip.0")
	address := netip.MustParseAddr(reserved).Next().String()
	near := findPod(t, l.worker, "near")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var first, last time.Time
	knocking := make(chan error, 1)
	go func() {
		knocking <- l.worker.InNetworkOf(near.pid, func() {
			for ctx.Err() == nil {
				if dials(address, 50*time.Millisecond) {
					last = time.Now()
					first = cmp.Or(first, last)
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
	}()
	l.create(t, echoPod("vault", name, "worker-1"))
	kubectl(t, l.cp, "-n", "vault", "wait", "--for=condition=Ready", "pod/"+name, "--timeout=3m")
	eventually(t, time.Minute, name+" to be closed", func() (bool, string) { return !near.connects(t, address, time.Second), "" })
	stop()
	fatalIf(t, <-knocking)
	if got := findPod(t, l.worker, name).addresses; !slices.Contains(got, address) {
		t.Fatalf("%s has the addresses %s, not %s", name, got, address)
	}
	return last.Sub(first)
}

// containerUsage is an entry of crictl stats. It counts all processes of the container, such as iptables.
type containerUsage struct {
	CPU struct {
		Timestamp            float64 `json:",string"`
		UsageCoreNanoSeconds counter
	}
	Memory struct{ WorkingSetBytes counter }
}

type counter struct {
	Value float64 `json:",string"`
}

func (l policyLab) controllerUsage(t *testing.T) containerUsage {
	t.Helper()
	out := must(t, l.worker, "sh", "-c", "crictl stats -o json $(crictl ps -q --name kube-router)")
	var list struct{ Stats []containerUsage }
	if err := json.Unmarshal([]byte(out), &list); err != nil || len(list.Stats) != 1 {
		t.Fatalf("crictl stats: %v:\n%s", err, out)
	}
	return list.Stats[0]
}
