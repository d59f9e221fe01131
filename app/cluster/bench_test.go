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
			b.ReportMetric(peakMegabytes(), "peak-MB")
		})
	}
}

// peakMegabytes returns the most memory that the process has had, 0 on other systems than Linux.
func peakMegabytes() float64 {
	status, _ := os.ReadFile("/proc/self/status")
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes float64
	_, _ = fmt.Sscan(peak, &kibibytes)
	return kibibytes * 1024 / 1e6
}
