//go:build linux && e2e && soak

package e2e

import (
	"encoding/json"
	"fmt"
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
		name := fmt.Sprint("new-", i)
		l.create(t, echoPod("vault", name, "worker-1"))
		gaps = append(gaps, l.openTime(t, name).Round(100*time.Millisecond))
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
