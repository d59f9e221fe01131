//go:build linux && e2e && soak

package e2e

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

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

const lookStatus, lookApply = "hactl cluster status", "hactl cluster apply --yes --allow-downgrade"

// BenchmarkLook measures what looking at a healthy cluster costs it. HACTL_BASELINE names an earlier
// hactl to compare with.
func BenchmarkLook(b *testing.B) {
	f := startBench(b, nodes.Options{Name: "bench-look", Bare: true, ControlPlanes: 3, Workers: 1}, benchedStatus)
	f.time(lookApply)
	b.Run("Cost", f.costOfLooks)
	b.Run("Elections", f.electionsOfLooks)
	b.Run("BusyPods", f.looksBesideBusyPods)
}

// shell returns the output of a script that must succeed.
func (f *benchLab) shell(b *testing.B, on *nodes.Node, script string) string {
	r, err := on.Run(b.Context(), "env", "-C", "/root", "sh", "-ec", script)
	if err != nil {
		b.Fatalf("%v\n%s", err, r.Stdout)
	}
	return strings.TrimSpace(string(r.Stdout))
}

func (f *benchLab) count(b *testing.B, on *nodes.Node, script string) float64 {
	number, err := strconv.ParseFloat(f.shell(b, on, script), 64)
	if err != nil {
		b.Fatal(err)
	}
	return number
}

// cost returns the seconds of a script on the laptop, and the hosts' processor time meanwhile.
func (f *benchLab) cost(b *testing.B, script string) (seconds, cpu float64) {
	ofHosts := func() float64 {
		all, err := f.ProcessorTime()
		laptop, laptopErr := f.operator.ProcessorTime()
		if err != nil || laptopErr != nil {
			b.Fatal(err, laptopErr)
		}
		return (all - laptop).Seconds()
	}
	before, began := ofHosts(), time.Now()
	f.shell(b, f.operator, script)
	return time.Since(began).Seconds(), ofHosts() - before
}

// costOfLooks subtracts the processor time that the hosts need at rest.
func (f *benchLab) costOfLooks(b *testing.B) {
	baseline := os.Getenv("HACTL_BASELINE")
	if baseline == "" {
		b.Skip("HACTL_BASELINE names no hactl to compare with")
	}
	values := map[string]map[string][]float64{baseline: {}, binary: {}}
	for _, program := range []string{baseline, binary, baseline, binary} {
		err := errors.Join(f.InstallHactl(b.Context(), program), f.operator.CopyTo(b.Context(), program, "/usr/local/bin/hactl", 0o755))
		if err != nil {
			b.Fatal(err)
		}
		f.shell(b, f.operator, lookApply+"; sync")
		rest, cpuAtRest := f.cost(b, "sleep 5")
		for name, script := range map[string]string{"status": lookStatus, "apply": lookApply + " | grep 'Nothing to do'"} {
			for range 4 {
				seconds, cpu := f.cost(b, script)
				own := values[program]
				own[name+"-s"] = append(own[name+"-s"], seconds)
				own[name+"-cpu-s"] = append(own[name+"-cpu-s"], cpu-seconds*cpuAtRest/rest)
			}
		}
	}
	median := func(list []float64) float64 { return slices.Sorted(slices.Values(list))[len(list)/2] }
	b.ReportMetric(0, "ns/op")
	for unit, list := range values[binary] {
		b.ReportMetric(median(list), unit)
		b.ReportMetric(median(list)/median(values[baseline][unit]), unit+"/baseline")
	}
	if ratio := median(values[binary]["status-s"]) / median(values[baseline]["status-s"]); ratio > 1.1 {
		b.Errorf("status takes %.2f times as long as with the baseline; the limit is 1.1", ratio)
	}
}

// electionsOfLooks compares 20 runs of status with the same time without them, beside a process that
// takes a processor.
func (f *benchLab) electionsOfLooks(b *testing.B) {
	const leaders = `bash -c 'exec 3<>/dev/tcp/127.0.0.1/2381; printf "GET /metrics HTTP/1.0\r\n\r\n" >&3; cat <&3' |
		sed -n "s/^etcd_server_leader_changes_seen_total //p"`
	takeProcessor(b)
	before, began := f.count(b, f.Node("cp-1"), leaders), time.Now()
	f.shell(b, f.operator, "for i in $(seq 20); do "+lookStatus+"; done")
	took, between := time.Since(began), f.count(b, f.Node("cp-1"), leaders)
	time.Sleep(took)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(took.Seconds()/20, "status-s")
	b.ReportMetric(between-before, "elections")
	b.ReportMetric(f.count(b, f.Node("cp-1"), leaders)-between, "elections-at-rest")
}

// looksBesideBusyPods fails if the looks have not yielded, or if that makes a busy host seem sick.
func (f *benchLab) looksBesideBusyPods(b *testing.B) {
	const busy = `cd /sys/fs/cgroup; [ ! -d cpu ] || cd cpu; cd kubepods*; mkdir busy; echo $$ >busy/cgroup.procs
		for i in 1 2 3 4; do setsid -f timeout 60 sh -c 'while :; do :; done' >/dev/null 2>&1; done`
	f.shell(b, f.Node("cp-1"), busy)
	seconds, _ := f.cost(b, "for i in 1 2 3 4 5; do "+lookStatus+"; done")
	// A status that waits for a frozen API server shows both of its groups.
	const groups = `pkill -STOP kube-apiserver; hactl status >/dev/null 2>&1 &
		timeout 2 sh -c "until grep -q hactl-look /proc/$!/cgroup; do :; done" && sleep 1.5 && grep -c hactl-look /proc/$!/cgroup | grep -x 0`
	f.shell(b, f.operator, "hactl cluster ssh cp-2 -- sh -c '"+groups+"'")
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(seconds/5, "status-s")
}
