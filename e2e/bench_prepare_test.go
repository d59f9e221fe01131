//go:build linux && e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// BenchmarkBareNode compares the way from a bare machine to a ready node that resolves names with
// init alone, on a node that has all software and images.
func BenchmarkBareNode(b *testing.B) {
	var plain, bare time.Duration
	var peak int
	for b.Loop() {
		took, _ := timeInit(b, nodes.Options{})
		plain += took
		took, kilobytes := timeInit(b, nodes.Options{Bare: true}, "--prepare", "--pod-network", "flannel")
		bare, peak = bare+took, max(peak, kilobytes)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(plain.Seconds()/float64(b.N), "init-s")
	b.ReportMetric(bare.Seconds()/float64(b.N), "bare-s")
	b.ReportMetric(float64(bare)/float64(plain), "bare/init")
	b.ReportMetric(float64(peak)*1024/1e6, "peak-MB")
}

// timeInit runs init in a new lab, and returns its time and its peak memory.
func timeInit(b *testing.B, o nodes.Options, args ...string) (took time.Duration, kilobytes int) {
	const script = `hactl init "$@" >&2 &
		while now=$(grep -s VmHWM /proc/$!/status); do peak=$now; sleep 0.1; done
		wait $! && echo $peak`
	o.Name, o.ControlPlanes = "bench-bare", 1
	lab, err := nodes.Up(b.Context(), o)
	if err != nil {
		b.Fatal(err)
	}
	installErr := lab.InstallHactl(b.Context(), binary)
	began := time.Now()
	result, err := lab.Node("cp-1").Run(b.Context(), append([]string{"sh", "-c", script, "sh"}, args...)...)
	took = time.Since(began)
	_, scanErr := fmt.Sscanf(string(result.Stdout), "VmHWM: %d kB", &kilobytes)
	if err := errors.Join(installErr, err, scanErr, lab.Down(context.WithoutCancel(b.Context()))); err != nil {
		b.Fatal(err)
	}
	return took, kilobytes
}
