//go:build linux && e2e && soak

package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// BenchmarkEtcdMove moves a database of 1 GB to etcd hosts and back. TestEtcdMove prints the times of a small one.
func BenchmarkEtcdMove(b *testing.B) {
	const apply = "hactl cluster apply --config cluster.yaml --yes --skip-check"
	planes, _, _ := strings.Cut(benchedFleet, "- {name: worker-1")
	for b.Loop() {
		f := startBench(b, nodes.Options{Name: "bench-move", ControlPlanes: 3, EtcdHosts: 3, LoadBalancers: 1}, planes)
		f.time(apply)
		fillEtcd(b, f.Lab, 1e9)
		watching, stop := context.WithCancel(b.Context())
		peak := make(chan int, 1)
		go func() { peak <- peakOfHactl(watching) }()
		b.ReportMetric(f.time("echo '"+threeEtcdHosts+"' >>cluster.yaml; "+apply), "out-s")
		b.ReportMetric(f.time("sed -i 's/role: etcd/&, absent: true/' cluster.yaml; "+apply), "back-s")
		stop()
		b.ReportMetric(float64(<-peak)*1024/1e6, "peak-MB")
		b.ReportMetric(0, "ns/op")
		f.down()
	}
}

func fillEtcd(b *testing.B, lab *nodes.Lab, size int) {
	client, value := etcdClient(b, lab, lab.Node("cp-1")), make([]byte, 500_000)
	defer client.Close()
	for i := range size / len(value) {
		rand.Read(value)
		if _, err := client.Put(b.Context(), fmt.Sprint("/registry/ballast/", i), string(value)); err != nil {
			b.Fatal(err)
		}
	}
}

// peakOfHactl returns the most resident memory, in kB, that a process of hactl has had in any node.
func peakOfHactl(ctx context.Context) (peak int) {
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		files, _ := filepath.Glob("/proc/[0-9]*/status") // the pattern is valid
		for _, file := range files {
			status, _ := os.ReadFile(file) // the process may have ended
			_, after, _ := strings.Cut(string(status), "VmHWM:")
			var now int
			if _, err := fmt.Sscan(after, &now); err == nil && strings.HasPrefix(string(status), "Name:\thactl") {
				peak = max(peak, now)
			}
		}
	}
	return peak
}
