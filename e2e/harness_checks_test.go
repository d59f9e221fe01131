//go:build linux && e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// startEcho starts a pod with a Service on each of the nodes, both named after it.
func startEcho(t *testing.T, cp *nodes.Node, on ...string) {
	t.Helper()
	for _, node := range on {
		kubectl(t, cp, "run", "on-"+node, "--image", build.EchoImage, "--port", "8080",
			"--overrides", fmt.Sprintf(`{"spec": {"nodeName": %q}}`, node))
		kubectl(t, cp, "expose", "pod", "on-"+node)
	}
}

// podsReach waits until one pod of startEcho reaches another by the name of its Service.
func podsReach(t *testing.T, cp *nodes.Node, from, to string) {
	t.Helper()
	eventually(t, 10*time.Minute, "a pod on "+from+" to reach one on "+to, func() (bool, string) {
		o := run(t, cp, "env", admin, "sh", "-c", `timeout 30 kubectl exec "$0" -- /echo get "$1" || sleep 2`, "on-"+from, "http://on-"+to+":8080")
		return strings.TrimSpace(o.stdout) == "on-"+to, o.stdout + o.stderr
	})
}

func mustNotDiffer(t *testing.T, n *nodes.Node) {
	t.Helper()
	if o := hactl(t, n, "diff"); o.code != 0 {
		t.Errorf("%s: hactl diff: exit code %d\n%s%s", n.Name(), o.code, o.stdout, o.stderr)
	} else {
		t.Logf("%s: hactl diff took %.1f s", n.Name(), o.took.Seconds())
	}
}

// checkSandbox checks that a unit runs in hactl's sandbox. It returns a command prefix
// that enters the unit's view of the files.
func checkSandbox(t *testing.T, n *nodes.Node, unit string) []string {
	t.Helper()
	var pid, status string
	// Until it executes the program, the process is systemd's, named "(hactl)".
	eventually(t, 10*time.Second, "the process of "+unit, func() (bool, string) {
		pid = strings.TrimSpace(must(t, n, "systemctl", "show", "--property=MainPID", "--value", unit))
		status = run(t, n, "cat", "/proc/"+pid+"/status").stdout
		return pid != "0" && status != "" && !strings.HasPrefix(status, "Name:\t("), status
	})
	// CAP_DAC_OVERRIDE and CAP_NET_BIND_SERVICE; seccomp with a filter.
	for _, line := range []string{"NoNewPrivs:\t1\n", "CapBnd:\t0000000000000402\n", "CapEff:\t0000000000000402\n", "Seccomp:\t2\n"} {
		if !strings.Contains(status, line) {
			t.Errorf("%s: the status of %s has no line %q:\n%s", n.Name(), unit, line, status)
		}
	}
	enter := []string{"nsenter", "--target", pid, "--mount"}
	for _, dir := range []string{"/usr", "/etc", "/root"} {
		if o := run(t, n, slices.Concat(enter, []string{"touch", dir + "/written"})...); o.code == 0 {
			t.Errorf("%s: %s can write to %s", n.Name(), unit, dir)
		}
	}
	if o := run(t, n, slices.Concat(enter, []string{"ls", "/tmp"})...); o.code != 0 || strings.TrimSpace(o.stdout) != "" {
		t.Errorf("%s: %s sees the temporary files of others: %s", n.Name(), unit, o.stdout)
	}
	return enter
}
