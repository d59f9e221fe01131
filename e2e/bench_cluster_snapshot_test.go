//go:build linux && e2e && soak

package e2e

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/e2e/nodes"
)

// BenchmarkSnapshotToLaptop measures the operator's hactl while it saves 1 GB of etcd, and sends it back.
func BenchmarkSnapshotToLaptop(b *testing.B) {
	alone := benchedFleet[:strings.Index(benchedFleet, "- {name: cp-2")]
	f := startBench(b, nodes.Options{Name: "bench-laptop", ControlPlanes: 1}, alone)
	f.time("hactl cluster apply --yes --skip-check")
	f.fillEtcd(2000, 500_000)
	for b.Loop() {
		b.ReportMetric(f.peakMB("snapshot", "save", "saved", "--recipients-file", ".ssh/id_ed25519.pub"), "save-MB")
		b.ReportMetric(f.peakMB("snapshot", "verify", "saved", "--identity", ".ssh/id_ed25519"), "verify-MB")
		f.time("test $(stat -c %s saved) -gt 1000000000; rm saved")
	}
	b.ReportMetric(0, "ns/op")
}

func (f *benchLab) fillEtcd(keys, size int) {
	client := etcdClient(f.b, f.Lab, f.Node("cp-1"))
	defer client.Close()
	value := make([]byte, size)
	rand.Read(value)
	var puts errgroup.Group
	puts.SetLimit(8)
	for i := range keys {
		puts.Go(func() error {
			_, err := client.Put(f.b.Context(), fmt.Sprint("/filler/", i), string(value))
			return err
		})
	}
	if err := puts.Wait(); err != nil {
		f.b.Fatal(err)
	}
}

// peakMB returns the largest resident size of a command of hactl cluster.
func (f *benchLab) peakMB(args ...string) float64 {
	const script = `cd /root; hactl cluster "$@" >&2 &
		while grep -s VmHWM /proc/$!/status; do sleep 0.05; done; wait $!`
	r, err := f.operator.Run(f.b.Context(), append([]string{"sh", "-c", script, "sh"}, args...)...)
	if err != nil {
		f.b.Fatal(err)
	}
	samples := strings.Fields(string(r.Stdout))
	kB, err := strconv.Atoi(samples[len(samples)-2])
	if err != nil {
		f.b.Fatal(err)
	}
	return float64(kB) * 1024 / 1e6
}
