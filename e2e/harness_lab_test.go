//go:build linux && e2e

// Package e2e contains the end-to-end tests: the real hactl on real nodes.
//
// A test of what clients notice runs alone, and so does one whose cluster keeps two cores busy.
// All others call t.Parallel, and run two at a time after those.
// shards.txt lists the tests that "make e2e" leaves to "make soak".
package e2e

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// binary is built by make before the tests run.
var binary = cmp.Or(os.Getenv("HACTL_BINARY"), "../bin/hactl")

const (
	podCIDR = "10.244.0.0/16"
	admin   = "KUBECONFIG=/etc/kubernetes/admin.conf"
)

// start boots a lab for one test, with hactl on every node. If the test fails, it saves
// the logs of all nodes.
func start(t *testing.T, o nodes.Options) *nodes.Lab {
	t.Helper()
	o.Progress, o.PatientBalancer = os.Stderr, !budget.Strict()
	o.Keep = o.Keep || os.Getenv("HACTL_KEEP") != ""
	lab, err := nodes.Up(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	cleanUp(t, lab, o.Keep)
	if err := lab.InstallHactl(t.Context(), binary); err != nil {
		t.Fatal(err)
	}
	return lab
}

// cleanUp removes a lab when the test ends. If that has failed, it saves the logs, and may keep the lab.
func cleanUp(t *testing.T, lab *nodes.Lab, keep bool) {
	t.Cleanup(func() {
		// The test's context is done by now.
		ctx := context.Background()
		if t.Failed() {
			dir := filepath.Join("..", "logs", strings.ReplaceAll(t.Name(), "/", "_"))
			if err := lab.CollectLogs(ctx, dir); err != nil {
				t.Log("collect logs:", err)
			}
			t.Log("the logs of all nodes are in", dir)
		}
		if t.Failed() && keep {
			t.Log("the lab keeps running until: go run ./e2e/lab down --name", lab.Name())
			return
		}
		if err := lab.Down(ctx); err != nil {
			t.Error(err)
		}
	})
}

// outcome is the result of one run of hactl.
type outcome struct {
	stdout, stderr string
	code           int
	took           time.Duration
}

// hactl runs hactl on a node. If status runs out of time, as it can on a machine that runs
// several clusters, it follows the advice to wait longer.
func hactl(t *testing.T, n *nodes.Node, args ...string) outcome {
	t.Helper()
	argv := append([]string{"hactl"}, args...)
	o := run(t, n, argv...)
	if len(args) > 0 && args[0] == "status" && !budget.Strict() && strings.Contains(o.stdout, "some checks ran out of time") {
		t.Logf("status on %s ran out of time", n.Name())
		return run(t, n, append(argv, "--timeout", "30s")...)
	}
	return o
}

// run runs a command on a node, whatever its exit code.
func run(t *testing.T, n *nodes.Node, argv ...string) outcome {
	t.Helper()
	c, err := n.Command(t.Context(), argv...)
	if err != nil {
		t.Fatal(err)
	}
	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	began := time.Now()
	if err := c.Run(); err != nil && c.ProcessState == nil {
		t.Fatal(err)
	}
	o := outcome{stdout: stdout.String(), stderr: stderr.String(), code: c.ProcessState.ExitCode(), took: time.Since(began)}
	return o
}

// peakFile is the file with the peak memory that measured reads.
const peakFile = "/run/hactl-peak"

// measured runs hactl and returns its peak memory. A shell reads the process's memory
// high-water mark while it runs. The value of wait4 would be that of the test's own
// process if that is larger.
func measured(t *testing.T, n *nodes.Node, args ...string) (o outcome, peak int64) {
	t.Helper()
	const script = `hactl "$@" & pid=$!
while grep VmHWM /proc/$pid/status >` + peakFile + `.new 2>/dev/null; do mv ` + peakFile + `.new ` + peakFile + `; sleep 0.02; done
wait $pid`
	o = run(t, n, append([]string{"sh", "-c", script, "sh"}, args...)...)
	var kilobytes int64
	if _, err := fmt.Sscanf(must(t, n, "cat", peakFile), "VmHWM: %d kB", &kilobytes); err != nil {
		t.Fatal("read the peak memory:", err)
	}
	return o, kilobytes << 10
}

// must runs a command on a node and returns its standard output, trimmed.
func must(t *testing.T, n *nodes.Node, argv ...string) string {
	t.Helper()
	r, err := n.Run(t.Context(), argv...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(r.Stdout))
}

// kubectl runs kubectl on a node, through the load balancer, as the
// administrator. The value of --timeout is for an idle machine.
func kubectl(t *testing.T, n *nodes.Node, args ...string) string {
	t.Helper()
	argv := []string{"env", admin, "kubectl"}
	for _, arg := range args {
		if text, ok := strings.CutPrefix(arg, "--timeout="); ok {
			if limit, err := time.ParseDuration(text); err == nil && limit > 0 {
				arg = "--timeout=" + budget.Time(limit).String()
			}
		}
		argv = append(argv, arg)
	}
	return must(t, n, argv...)
}

// eventually calls ok until it returns true, for changes that the cluster's controllers
// make. The parameter what completes "waiting for …"; limit is for an idle machine.
func eventually(t *testing.T, limit time.Duration, what string, ok func() (bool, string)) {
	t.Helper()
	limit = budget.Time(limit)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for {
		done, last := ok()
		if done {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("timed out after %s waiting for %s; last: %s", limit, what, last)
		case <-tick.C:
		}
	}
}

// each does something to all nodes at the same time.
func each(t *testing.T, list []*nodes.Node, do func(*nodes.Node) error) {
	t.Helper()
	var running sync.WaitGroup
	for _, n := range list {
		running.Go(func() {
			if err := do(n); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
}

// forgetfulUnit puts a file system over the data of etcd that loses what was not synced when the
// power is cut.
const forgetfulUnit = `[Unit]
Before=containerd.service kubelet.service
[Service]
ExecStartPre=/bin/sh -c 'test -e /dev/fuse || mknod /dev/fuse c 10 229'
ExecStart=/usr/local/bin/forgetful /var/lib/etcd
ExecStartPost=/bin/sh -c 'until grep -q "^forgetful /var/lib/etcd " /proc/mounts; do sleep 0.05; done'
[Install]
WantedBy=multi-user.target
`

func fatalIf(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mustHactl runs hactl, which must succeed.
func mustHactl(t *testing.T, n *nodes.Node, args ...string) outcome {
	t.Helper()
	o := hactl(t, n, args...)
	if o.code != 0 {
		t.Fatalf("%s: hactl %s: exit code %d after %.1f s\n%s%s", n.Name(), strings.Join(args, " "), o.code, o.took.Seconds(), o.stdout, o.stderr)
	}
	return o
}

// ok runs hactl, which must succeed, and returns its standard output, trimmed.
func ok(t *testing.T, cp *nodes.Node, args ...string) string {
	t.Helper()
	o := hactl(t, cp, args...)
	if o.code != 0 {
		t.Fatalf("hactl %s: exit code %d\n%s%s", strings.Join(args, " "), o.code, o.stdout, o.stderr)
	}
	return strings.TrimSpace(o.stdout)
}

// runKubeadm runs kubeadm on a node.
func runKubeadm(t *testing.T, lab *nodes.Lab, n *nodes.Node, args ...string) string {
	t.Helper()
	if checks := lab.IgnoredChecks(); checks != "" {
		args = append(args, "--ignore-preflight-errors="+checks)
	}
	began := time.Now()
	out := must(t, n, append([]string{"kubeadm"}, args...)...)
	t.Logf("kubeadm %s of %s took %.1f s", args[0], n.Name(), time.Since(began).Seconds())
	return out
}

// soak reports whether the tests may take hours.
func soak() bool { return os.Getenv("HACTL_SOAK") == "1" }

// wipe empties a node's disk and installs hactl.
func wipe(t *testing.T, lab *nodes.Lab, n *nodes.Node) {
	t.Helper()
	if err := n.Wipe(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := lab.InstallHactlOn(t.Context(), n, binary); err != nil {
		t.Fatal(err)
	}
}
