//go:build linux && e2e && soak

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

const shopPassword = "correct-horse"

func (l *repairLab) serves(t *testing.T) {
	t.Helper()
	eventually(t, 2*time.Minute, "the application", func() (bool, string) {
		o := run(t, l.Node("cp-1"), "sh", "-ec", damageTools+`kubectl -n shop rollout status deployment web --timeout 5s
			kubectl -n shop exec deployment/web -- /echo get http://web.shop.svc.cluster.local:8080`)
		return o.code == 0, o.stderr
	})
}

// keepWriting creates objects until stop is called.
func (l *repairLab) keepWriting(t *testing.T, via *nodes.Node) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for tick := time.Tick(4 * time.Second); ctx.Err() == nil; {
			l.writes++
			name := fmt.Sprint("write-", l.writes)
			if _, err := via.Run(ctx, "env", admin, "kubectl", "--request-timeout=3s", "-n", "shop", "create", "configmap", name); err == nil {
				l.acknowledged = append(l.acknowledged, name)
			}
			select {
			case <-tick:
			case <-ctx.Done():
			}
		}
	})
	return func() { cancel(); writing.Wait() }
}

func (l *repairLab) keepsData(t *testing.T) {
	t.Helper()
	cp := l.Node("cp-1")
	if got := kubectl(t, cp, "-n", "shop", "get", "secret", "database", "-o", "go-template={{.data.password | base64decode}}"); got != shopPassword {
		t.Errorf("the Secret has %q", got)
	}
	stored := strings.Fields(kubectl(t, cp, "-n", "shop", "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}"))
	lost := slices.DeleteFunc(slices.Clone(l.acknowledged), func(name string) bool { return slices.Contains(stored, name) })
	if len(lost) > 0 || len(l.acknowledged) == 0 {
		t.Errorf("of %d acknowledged writes, these are lost: %v", len(l.acknowledged), lost)
	}
	t.Logf("the Secret and %d of %d acknowledged writes are stored", len(l.acknowledged)-len(lost), len(l.acknowledged))
}

// treatment is a row of the table.
type treatment struct {
	named   bool
	outcome string
	took    time.Duration
}

const (
	wasMended     = "mended"
	wasHandedOver = "handed over"
)

// cause does the damage, and reports whether status then fails and names it.
func (l *repairLab) cause(t *testing.T, d mishap) bool {
	t.Helper()
	must(t, l.Node(d.runsOn()), "sh", "-ec", damageTools+d.script)
	var status outcome
	// Some damage shows only when a component has tried to start.
	for began := time.Now(); time.Since(began) < 40*time.Second; time.Sleep(time.Second) {
		if status = l.try(t, "status"); status.code == 1 && strings.Contains(status.stdout, d.named) {
			_, findings, _ := strings.Cut(status.stdout, "needs attention:")
			t.Log(cmp.Or(findings, status.stdout))
			return true
		}
	}
	t.Errorf("status does not fail with %q: exit code %d\n%s", d.named, status.code, status.stdout)
	return false
}

func (l *repairLab) treat(t *testing.T, d mishap, row *treatment) {
	via := l.Node("cp-1")
	if d.on[0] == "cp-1" {
		via = l.Node("cp-2")
	}
	defer l.keepWriting(t, via)()
	row.named = l.cause(t, d)
	repair := l.try(t, "repair --yes")
	row.took = repair.took
	t.Log(repair.stdout)
	outcome := wasMended
	switch {
	case d.advice != "" && repair.code == 1 && strings.Contains(repair.stdout, d.advice):
		outcome = wasHandedOver
		must(t, l.Node(d.runsOn()), "sh", "-ec", damageTools+d.follow)
		if again := l.try(t, "repair --yes"); again.code != 0 {
			t.Fatalf("after its advice, repair ends with %d:\n%s", again.code, again.stdout)
		}
	case d.advice != "" || repair.code != 0 || !strings.Contains(repair.stdout, "fixed: "):
		t.Fatalf("repair ends with %d", repair.code)
	}
	if status := l.try(t, "status"); status.code != 0 {
		t.Fatalf("after the repair, status says:\n%s", status.stdout)
	}
	row.outcome = outcome
}

// TestRepair damages one cluster 40 times, as HACTL_SEED chooses. HACTL_DAMAGES, a regular expression,
// selects some of the damages by their numbers or names, and HACTL_PART a part.
func TestRepair(t *testing.T) {
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("HACTL_SEED"), "1"), 10, 64)
	selected := regexp.MustCompile(os.Getenv("HACTL_DAMAGES"))
	f := startFleet(t, nodes.Options{Name: "repair", Bare: true, ControlPlanes: 3, Workers: 2}, "stacked")
	f.file += "- {name: worker-2, address: 10.0.0.22}\n"
	l := startRepairLab(t, f)
	l.cluster(t, "repair --yes --skip-check", 0, "Found no damage, and changed nothing.")

	var table strings.Builder
	columns := tabwriter.NewWriter(&table, 0, 8, 2, ' ', 0)
	fmt.Fprintln(columns, "#\tDAMAGE\tON\tSTATUS NAMES IT\tREPAIR\tSECONDS")
	counts := map[string]int{}
	var times []time.Duration
	for i, d := range seededDamages(seed, 40) {
		title := fmt.Sprint(i+1, " ", d.name)
		if !selected.MatchString(title) || !isOwn(t, i) {
			continue
		}
		row := treatment{outcome: "FAILED"}
		t.Run(title, func(t *testing.T) { l.treat(t, d, &row) })
		line := fmt.Sprintf("%d\t%s\t%s\t%t\t%s\t%.0f", i+1, d.name, d.on[0], row.named, row.outcome, row.took.Seconds())
		fmt.Fprintln(columns, line)
		t.Log("row:", line)
		counts[row.outcome]++
		times = append(times, row.took)
	}
	if len(times) == 0 {
		t.Fatal("HACTL_DAMAGES selects no damage")
	}
	slices.Sort(times)
	_ = columns.Flush()
	t.Logf("\n%s%d mended, %d handed over; the median repair took %.0f s",
		&table, counts[wasMended], counts[wasHandedOver], times[len(times)/2].Seconds())
	if allowed := (len(times) + 9) / 10; len(times)-counts[wasMended] > allowed {
		t.Errorf("only %d of %d were mended", counts[wasMended], len(times))
	}
	l.serves(t)
	l.keepsData(t)
}
