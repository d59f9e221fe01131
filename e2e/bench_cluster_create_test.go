//go:build linux && e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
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

// installCrictl adds the one binary that node prepare would miss on the lab's nodes.
func installCrictl(b testing.TB, lab *nodes.Lab) {
	bare, err := build.EnsureBare(b.Context(), build.Options{})
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	const unpack = `tar -C "$0" -xf "$(find "$1" -name 'crictl-*.tar.gz' | sort | tail -1)"`
	if out, err := exec.Command("sh", "-c", unpack, dir, bare.Mirror.Files).CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	if err := lab.Install(b.Context(), dir+"/crictl", "/usr/local/bin/crictl", 0o755); err != nil {
		b.Fatal(err)
	}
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

// benchLab is a lab with a laptop, which has /root/cluster.yaml.
type benchLab struct {
	*nodes.Lab
	b        *testing.B
	operator *nodes.Node
}

// startBench takes the format of the file, with places for the version and the endpoint.
func startBench(b *testing.B, o nodes.Options, format string) *benchLab {
	ctx := b.Context()
	lab, err := nodes.Up(ctx, o)
	if err != nil {
		b.Fatal(err)
	}
	f := &benchLab{Lab: lab, b: b}
	b.Cleanup(f.down)
	installCrictl(b, lab)
	if f.operator, err = laptop.Add(ctx, lab, binary); err != nil {
		b.Fatal(err)
	}
	file := laptop.Localize(lab, fmt.Sprintf(format, lab.Versions().Kubernetes, lab.Endpoint()))
	if err := errors.Join(lab.InstallHactl(ctx, binary), f.operator.WriteFile(ctx, "/root/cluster.yaml", []byte(file), 0o600)); err != nil {
		b.Fatal(err)
	}
	syscall.Sync() // or writing out the lab would delay etcd
	return f
}

func (f *benchLab) down() {
	if f.Lab == nil {
		return
	}
	if err := f.Down(context.WithoutCancel(f.b.Context())); err != nil {
		f.b.Error(err)
	}
	f.Lab = nil
}

// time runs a script on the laptop, and returns its seconds.
func (f *benchLab) time(script string) float64 {
	began := time.Now()
	r, err := f.operator.Run(f.b.Context(), "env", "-C", "/root", "version="+f.Versions().Kubernetes, "endpoint="+f.Endpoint(),
		"ignore=--ignore-preflight-errors="+f.IgnoredChecks(), "sh", "-ec", laptop.Localize(f.Lab, script))
	if err != nil {
		f.b.Fatal(err)
	}
	seconds := time.Since(began).Seconds()
	f.b.Logf("%.12q: %.1f s", script, seconds)
	if testing.Verbose() {
		f.b.Logf("%s", r.Stderr)
	}
	return seconds
}
