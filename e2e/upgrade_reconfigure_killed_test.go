//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestReconfigureKilled interrupts changes of the configuration and of the endpoint after each
// step. The same command then ends well, or the earlier one takes the change back.
func TestReconfigureKilled(t *testing.T) {
	lab, _ := balancedFrom(t, nodes.Options{Name: "reconfigurekilled", LoadBalancers: 2}, "")
	cp, lb := lab.Node("cp-1"), lab.Node("lb-2")
	others := []*nodes.Node{lab.Node("cp-2"), lab.Node("cp-3")}
	var changes, endpoints [2][]string
	for i := range changes {
		file := fmt.Sprintf("/root/%d.yaml", i)
		text := strings.NewReplacer("99", fmt.Sprint(90+i), `"1"`, fmt.Sprintf(`"%d"`, 1+i), "40s", fmt.Sprintf("%ds", 40+i)).Replace(fmt.Sprintf(newConfig, ""))
		if err := cp.WriteFile(t.Context(), file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		changes[i] = []string{"apply", "--config", file}
	}
	address := lb.Address().String() + ":6443"
	flags := []string{"lb", "install", "haproxy", "--force", "--endpoint", address}
	for _, n := range append(others, cp) {
		flags = append(flags, fmt.Sprintf("--server=%s=%s:6443", n.Name(), n.Address()))
	}
	mustHactl(t, lb, flags...)
	endpoints = [2][]string{{"endpoint", "set", address}, {"endpoint", "set", lab.Endpoint()}}
	kill := func(commands [2][]string, steps []killStep) {
		for i, p := range steps {
			command, earlier := commands[i%2], commands[1-i%2]
			t.Run(command[0]+"/"+p.String(), func(t *testing.T) {
				interruptAfter(t, cp, p, func(r *running) { r.signal(syscall.SIGKILL) }, append(command, "-o", "json")...)
				if i%5 == 4 {
					mustHactl(t, cp, earlier...)
				}
				o := mustHactl(t, cp, command...)
				t.Logf("it took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
				mustNotDiffer(t, cp)
			})
		}
	}
	// After every fifth step, the change is taken back.
	steps := slices.Concat(
		atEvents("started", "record", "control-plane"),
		[]killStep{
			manifestKept("kube-scheduler"), seededMoment(t, point{"control-plane", "started", 8 * time.Second}),
			manifestReplaced("kube-scheduler"),
		},
		atEvents("started", "kubelet-config", "addon", "restart-kube-proxy"),
		atEvents("finished", "control-plane"),
		atEvents("started", "upload-config"))
	mustHactl(t, cp, changes[1]...)
	kill(changes, steps)

	if o := hactl(t, cp, endpoints[0]...); o.code != 1 {
		t.Fatalf("the first step: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	for _, n := range others {
		mustHactl(t, n, "node", "refresh")
	}
	// The number of steps is odd, so that the cluster ends with the new endpoint.
	steps = atEvents("started", "preflight", "record", "upload-config", "endpoint", "bootstrap-token", "addon", "restart-kube-proxy", "followed")
	kill(endpoints, append(steps, seededMoment(t, point{"endpoint", "started", 100 * time.Millisecond})))
	for _, n := range others {
		mustHactl(t, n, "node", "refresh")
	}
	healthyStatus(t, cp)
}

// TestEndpointVirtual moves a cluster from a load balancer to a virtual address, which its
// control planes hold from then on.
func TestEndpointVirtual(t *testing.T) {
	lab, r := balancedFrom(t, nodes.Options{Name: "endpointvirtual", Workers: 1}, "")
	cp, worker, vip := lab.Node("cp-1"), lab.Node("worker-1"), nodes.SpareAddress.String()
	mustJoin(t, worker, r)
	others := []*nodes.Node{lab.Node("cp-2"), lab.Node("cp-3")}
	set := []string{"endpoint", "set", withBalancerPort(vip), "--virtual-ip", vip}
	underLoad(t, lab, "virtual address", 0, func() {
		if o := hactl(t, cp, set...); o.code != 1 {
			t.Fatalf("the first step: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
		for _, n := range others {
			mustHactl(t, n, "node", "refresh")
		}
		o := mustHactl(t, cp, set...)
		t.Logf("it took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
		for _, n := range append(others, worker) {
			mustHactl(t, n, "node", "refresh")
		}
	})
	if err := lab.Node("lb-1").PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := cp.PowerOff(t.Context()); err != nil { // which held the address
		t.Fatal(err)
	}
	eventually(t, time.Minute, "the worker to reach the cluster", func() (bool, string) {
		o := run(t, worker, "kubectl", "--kubeconfig", "/etc/kubernetes/kubelet.conf", "--request-timeout=2s", "get", "node", "worker-1")
		return o.code == 0, o.stderr
	})
}
