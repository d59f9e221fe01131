package cluster_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// BenchmarkHosts creates a cluster of simulated hosts that answer at once. Time and memory
// include the simulation; the peak is that of the process so far.
func BenchmarkHosts(b *testing.B) {
	for _, hosts := range []int{20, 200} {
		b.Run(fmt.Sprint(hosts), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				s := newSite(b, "stacked")
				s.Instant = true
				s.addWorkers(hosts - 3)
				s.apply().exits(0)
			}
			status, _ := os.ReadFile("/proc/self/status") // other systems get no figure
			_, peak, _ := strings.Cut(string(status), "VmHWM:")
			var kibibytes float64
			if _, err := fmt.Sscan(peak, &kibibytes); err == nil {
				b.ReportMetric(kibibytes*1024/1e6, "peak-MB")
			}
		})
	}
}
