//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestDeletedNode brings back the Nodes of control planes with the command that hactl names.
func TestDeletedNode(t *testing.T) {
	t.Parallel()
	const restore = "hactl init phase mark-control-plane && hactl init phase register-identity"
	lab, _ := balanced(t, "deletednode", 0, "")
	first, joined, other := lab.Node("cp-1"), lab.Node("cp-2"), lab.Node("cp-3")
	awaitStatus := func(t *testing.T, code int, text string) {
		t.Helper()
		eventually(t, 2*time.Minute, "status says "+text, func() (bool, string) {
			o := hactl(t, other, "status", "--skip-diff")
			return o.code == code && strings.Contains(strings.Join(strings.Fields(o.stdout), " "), text), o.stdout
		})
	}
	// repair fails unless the role, taint and identity of the Node are as before the damage.
	repair := func(t *testing.T, n *nodes.Node, damage func()) {
		t.Helper()
		marks := func() string {
			return kubectl(t, other, "get", "node", n.Name(), "-o",
				`jsonpath={.metadata.labels} {.spec.taints[?(@.key=="node-role.kubernetes.io/control-plane")]} {.metadata.annotations.hactl\.io/node-identity}`)
		}
		before := marks()
		kubectl(t, other, "delete", "node", n.Name())
		damage()
		awaitStatus(t, 1, restore)
		must(t, n, "sh", "-c", restore)
		awaitStatus(t, 0, n.Name()+" control-plane yes")
		if after := marks(); after != before {
			t.Errorf("the Node had\n%s\nand now has\n%s", before, after)
		}
	}

	t.Run("AfterMemberReplace", func(t *testing.T) {
		mustHactl(t, first, "etcd", "member", "replace", first.Name(), "--force")
		repair(t, first, func() {
			if o := hactl(t, first, "init", "--config", initFile, "--upload-certs"); o.code != 5 || !strings.Contains(o.stderr, "if its Node was deleted") {
				t.Errorf("the same init: exit code %d\n%s", o.code, o.stderr)
			}
		})
	})
	t.Run("RegisteredAsWorker", func(t *testing.T) {
		repair(t, joined, func() {
			must(t, joined, "systemctl", "restart", "kubelet")
			awaitStatus(t, 1, "cp-2 runs a control plane, but its Node lacks the label")
		})
	})
}
