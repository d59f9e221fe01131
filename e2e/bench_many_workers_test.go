//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// effort is what a command of hactl cluster has needed.
type effort struct{ seconds, peakMB float64 }

// BenchmarkManyWorkers creates and upgrades three control planes with 2 and with 20 workers. Linear growth
// would be 23/5 = 4.6.
func BenchmarkManyWorkers(b *testing.B) {
	for b.Loop() {
		few, many := createAndUpgrade(b, 2), createAndUpgrade(b, 20)
		for i, command := range []string{"create", "upgrade"} {
			b.ReportMetric(few[i].seconds, command+"-2-s")
			b.ReportMetric(many[i].seconds, command+"-20-s")
			b.ReportMetric(many[i].seconds/few[i].seconds, command+"-growth")
			b.ReportMetric(many[i].peakMB, command+"-20-MB")
		}
	}
	b.ReportMetric(0, "ns/op")
}

func createAndUpgrade(b *testing.B, workers int) [2]effort {
	file := strings.NewReplacer("/mnt", build.MirrorDir, "---\n", "networking: {podSubnet: "+podCIDR+"}\n---\n").Replace(benchedFleet)
	for number := 2; number <= workers; number++ {
		name := fmt.Sprint("worker-", number)
		address, _ := nodes.AddressOf(name) // the name is valid
		file += fmt.Sprintf("- {name: %s, address: %s}\n", name, address)
	}
	o := nodes.Options{Name: "bench-many", ControlPlanes: 3, Workers: workers, LoadBalancers: 1, From: build.PatchBefore, PatientBalancer: true}
	f := startBench(b, o, file)
	defer f.down()
	if err := f.PodNetwork(b.Context(), podCIDR); err != nil {
		b.Fatal(err)
	}
	apply := func(flags ...string) effort {
		began := time.Now()
		peak := f.peakMB(append([]string{"apply", "--yes"}, flags...)...)
		e := effort{time.Since(began).Seconds(), peak}
		b.Logf("%d workers: %+v", workers, e)
		return e
	}
	creation := apply()
	f.time("sed -i s/$version/" + f.Next().Kubernetes + "/ cluster.yaml")
	return [2]effort{creation, apply("--no-snapshot", "--adopt-kubelets")}
}
