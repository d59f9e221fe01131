package cluster_test

import (
	"fmt"
	"testing"
)

// BenchmarkHosts creates a cluster of simulated hosts that answer at once. Time and memory
// include the simulation.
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
		})
	}
}
