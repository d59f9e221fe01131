//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// TestNodeMaintenance reboots a machine of each role, and stops and resumes two control planes.
func TestNodeMaintenance(t *testing.T) {
	lab, r := balancedFrom(t, nodes.Options{Name: "maintenance", Workers: 1, EtcdHosts: 1}, "")
	cp, worker, lone := lab.Node("cp-1"), lab.Node("worker-1"), lab.Node("etcd-1")
	mustJoin(t, worker, r)
	mustHactl(t, lone, "etcd", "init")

	t.Run("Facts", func(t *testing.T) {
		roles := map[string]nodeinfo.Role{"cp-2": "control-plane", "worker-1": "worker", "etcd-1": "etcd", "lb-1": "none"}
		ca := nodeFacts(t, cp).CACertHash
		for name, role := range roles {
			f, isNode := nodeFacts(t, lab.Node(name)), name == "cp-2" || name == "worker-1"
			if f.Role != role || f.Unfinished || f.Problems != nil || f.LoadBalancer.Running != (name == "lb-1") ||
				(f.Etcd.Index > 0) != (name == "cp-2" || name == "etcd-1") ||
				isNode && (f.CACertHash != ca || f.Kubelet.Running != lab.Versions().Kubernetes) {
				t.Errorf("%s: %+v", name, f)
			}
		}
		must(t, worker, "sh", "-ec", "cp /usr/bin/kubelet /usr/bin/new; mv /usr/bin/new /usr/bin/kubelet")
		if f := nodeFacts(t, worker); f.Kubelet.Running != lab.Versions().Kubernetes {
			t.Errorf("with a replaced binary: %+v", f)
		}
	})
	t.Run("Reboot", func(t *testing.T) {
		kubectl(t, cp, "cordon", "worker-1")
		if o := hactl(t, lone, "node", "reboot"); o.code != 5 || !strings.Contains(o.stderr, "only member") {
			t.Errorf("the only member of etcd: exit code %d\n%s", o.code, o.stderr)
		}
		resumeLone := beginReboot(t, lone, "--allow-outage")
		resumeWorker := beginReboot(t, worker, "--run", "hactl node facts | grep 'busy: hactl node reboot'")
		underLoad(t, lab, "reboot of cp-1", 1, func() { beginReboot(t, cp)() })
		resumeLone()
		resumeWorker()
		beginReboot(t, lab.Node("lb-1"))()
		if got := kubectl(t, cp, "get", "nodes", "-o", "name", "--field-selector", "spec.unschedulable=true"); got != "node/worker-1" {
			t.Errorf("cordoned: %q, want only what a person has cordoned", got)
		}
	})
	t.Run("Stop", func(t *testing.T) {
		mustHactl(t, lab.Node("cp-3"), "node", "stop", "--yes")
		if o := hactl(t, cp, "node", "reboot"); o.code != 5 {
			t.Fatalf("a reboot that costs the quorum: exit code %d\n%s", o.code, o.stderr)
		}
		mustHactl(t, lab.Node("cp-2"), "node", "stop", "--yes")
		text := mustHactl(t, cp, "node", "support").stdout
		for _, want := range []string{"quorum", "> status.txt", "> etcd.log", "> kubelet.log", "> kube-apiserver.yaml"} {
			if !strings.Contains(text, want) {
				t.Errorf("the report lacks %q; its end:\n%s", want, text[max(0, len(text)-2000):])
			}
		}
		each(t, lab.Nodes()[1:3], func(n *nodes.Node) error {
			_, err := n.Run(t.Context(), "hactl", "node", "resume")
			return err
		})
		healthyMembers(t, cp, "cp-1", "cp-2", "cp-3")
	})
}

func nodeFacts(t *testing.T, n *nodes.Node) (f nodeinfo.Facts) {
	t.Helper()
	result(t, mustHactl(t, n, "node", "facts", "--etcd-log", "-o", "json").stdout, &f)
	return f
}

// beginReboot returns the function that waits for the boot, repeats the command, and resumes.
func beginReboot(t *testing.T, n *nodes.Node, flags ...string) (resume func()) {
	t.Helper()
	before := nodeFacts(t, n)
	reboot := append([]string{"node", "reboot", "--boot-id", before.BootID}, flags...)
	t.Log(n.Name(), mustHactl(t, n, reboot...).stderr)
	return func() {
		t.Helper()
		eventually(t, 3*time.Minute, n.Name()+" to boot", func() (bool, string) {
			r, _ := n.Run(t.Context(), "sh", "-c", "systemctl is-active multi-user.target && hactl node facts")
			return strings.Contains(string(r.Stdout), "rebooted: true"), string(r.Stdout)
		})
		mustHactl(t, n, reboot...)
		t.Log(n.Name(), mustHactl(t, n, "node", "resume").stderr)
		if f := nodeFacts(t, n); f.ResumePending || !f.BootTime.After(before.Time) {
			t.Errorf("after the resume: %+v", f)
		}
	}
}
