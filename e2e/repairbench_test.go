//go:build e2e && soak

package e2e

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// BenchmarkClusterStatus compares the status of a healthy cluster with that of the hactl which
// HACTL_BASELINE names. TestRepair prints the median time of a repair.
func BenchmarkClusterStatus(b *testing.B) {
	baseline := os.Getenv("HACTL_BASELINE")
	if baseline == "" {
		b.Skip("HACTL_BASELINE names no hactl to compare with")
	}
	f := startBench(b, nodes.Options{Name: "bench-status", ControlPlanes: 3, Workers: 1, LoadBalancers: 1}, benchedFleet+"podNetwork: flannel\n")
	f.time("hactl cluster apply --config cluster.yaml --yes; sleep 15")
	seconds := map[string][]float64{}
	for b.Loop() {
		for _, program := range []string{baseline, binary, baseline, binary} {
			if err := errors.Join(f.InstallHactl(b.Context(), program), f.operator.CopyTo(b.Context(), program, "/usr/local/bin/hactl", 0o755)); err != nil {
				b.Fatal(err)
			}
			for range 8 {
				seconds[program] = append(seconds[program], f.time("hactl cluster status --config cluster.yaml"))
			}
		}
	}
	median := func(program string) float64 {
		return slices.Sorted(slices.Values(seconds[program]))[len(seconds[program])/2]
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(binary), "status-s")
	b.ReportMetric(median(binary)/median(baseline), "status/baseline")
}
