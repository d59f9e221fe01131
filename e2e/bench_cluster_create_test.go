//go:build linux && e2e

package e2e

import (
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

const benchedFleet = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
controlPlaneEndpoint: %s
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
software: {mirror: /mnt} # empty, because prepared nodes download nothing
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
`

// createOverSSH is what a person would write for kubeadm or hactl, with the joins in parallel.
const createOverSSH = `
key=$(hactl certs certificate-key); token=$(hactl token generate)
ssh 10.0.0.11 $tool init $ignore --kubernetes-version $version --control-plane-endpoint $endpoint \
	--token $token --upload-certs --certificate-key $key >init.log
join="$tool join $endpoint $ignore --token $token --discovery-token-ca-cert-hash $(grep -om1 'sha256:[0-9a-f]*' init.log)"
ssh 10.0.0.12 $join --control-plane --certificate-key $key & second=$!
ssh 10.0.0.13 $join --control-plane --certificate-key $key & third=$!
ssh 10.0.0.21 $join; wait $second; wait $third`

// BenchmarkFleet compares three ways to create a cluster on prepared nodes behind HAProxy.
func BenchmarkFleet(b *testing.B) {
	const apply = "hactl cluster apply --config cluster.yaml --yes --skip-check"
	var create, again, commands, kubeadm float64
	for b.Loop() {
		took := timeOnLaptop(b, apply, apply)
		create, again = create+took[0], again+took[1]
		commands += timeOnLaptop(b, "tool=hactl"+createOverSSH)[0]
		kubeadm += timeOnLaptop(b, "tool=kubeadm"+createOverSSH)[0]
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(create/float64(b.N), "apply-s")
	b.ReportMetric(again/float64(b.N), "no-op-s")
	b.ReportMetric((create-commands)/float64(b.N), "overhead-s")
	b.ReportMetric(create/kubeadm, "apply/kubeadm")
}

// timeOnLaptop runs scripts in a new lab, and returns the seconds of each.
func timeOnLaptop(b *testing.B, scripts ...string) (seconds []float64) {
	f := startBench(b, nodes.Options{Name: "bench-fleet", ControlPlanes: 3, Workers: 1, LoadBalancers: 1}, benchedFleet)
	defer f.down()
	for _, script := range scripts {
		seconds = append(seconds, f.time(script))
	}
	return seconds
}
