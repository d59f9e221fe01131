//go:build linux && e2e && soak

package e2e

import (
	"os"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// BenchmarkSlowLink plans twice for five hosts without hactl, over an uplink of 10 Mbit/s. HACTL_BASELINE names an
// earlier hactl to compare with.
func BenchmarkSlowLink(b *testing.B) {
	f := startBench(b, nodes.Options{Name: "bench-link", Bare: true, ControlPlanes: 3, Workers: 2}, benchedStatus+"- {name: worker-2, address: 10.0.0.22}\n")
	for _, n := range f.Nodes() {
		if n != f.operator {
			f.shell(b, n, "rm /usr/local/bin/hactl")
		}
	}
	f.shell(b, f.operator, "tc qdisc replace dev host0 root tbf rate 10mbit burst 32k latency 300ms")
	plan := func() (seconds, megabytes float64) {
		sent := func() float64 { return f.count(b, f.operator, `awk '$1 == "host0:" {print $10 / 1e6}' /proc/net/dev`) }
		before := sent()
		seconds = f.time("hactl cluster plan")
		return seconds, sent() - before
	}
	seconds, megabytes := plan()
	_, again := plan()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(seconds, "first-s")
	b.ReportMetric(megabytes, "first-MB")
	b.ReportMetric(again, "second-MB")
	baseline := os.Getenv("HACTL_BASELINE")
	if baseline == "" {
		return
	}
	if err := f.operator.CopyTo(b.Context(), baseline, "/usr/local/bin/hactl", 0o755); err != nil {
		b.Fatal(err)
	}
	earlier, _ := plan()
	b.ReportMetric(earlier, "baseline-s")
	b.ReportMetric(seconds/earlier, "first/baseline")
}
