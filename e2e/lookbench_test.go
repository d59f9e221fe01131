//go:build linux && e2e && soak

package e2e

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// benchedStatus is for bare machines, because only their lab has the image of flannel. It has no load balancer.
const benchedStatus = `{apiVersion: kubeadm.k8s.io/v1beta4, kind: ClusterConfiguration, kubernetesVersion: %[1]s, controlPlaneEndpoint: "10.0.0.11:6443"}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
`

// BenchmarkClusterStatus compares the status of a healthy cluster with that of the hactl which
// HACTL_BASELINE names. TestRepair prints the median time of a repair.
func BenchmarkClusterStatus(b *testing.B) {
	baseline := os.Getenv("HACTL_BASELINE")
	if baseline == "" {
		b.Skip("HACTL_BASELINE names no hactl to compare with")
	}
	f := startBench(b, nodes.Options{Name: "bench-status", Bare: true, ControlPlanes: 3, Workers: 1}, benchedStatus)
	f.time("hactl cluster apply --config cluster.yaml --yes")
	seconds := map[string][]float64{}
	for b.Loop() {
		for _, program := range []string{baseline, binary, baseline, binary} {
			if err := errors.Join(f.InstallHactl(b.Context(), program), f.operator.CopyTo(b.Context(), program, "/usr/local/bin/hactl", 0o755)); err != nil {
				b.Fatal(err)
			}
			for range 5 {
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
