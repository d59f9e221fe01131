//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestArm64 prepares an emulated control plane with arm64, on which hactl's services must do their
// work inside their sandboxes, before and after a reboot.
func TestArm64(t *testing.T) {
	g := bootArm64(t)
	g.expect(t, "uname -m", "aarch64")
	config := slowMachine + fmt.Sprintf(`controlPlaneEndpoint: %s:8443
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
loadBalancer: {virtualIP: %[1]s/24}
nodeIdentity: strict
renewCertificates: true`, nodes.SpareAddress)
	g.createWith(t, config, "--skip-check") // whose limits are for real processors
	works := func() {
		t.Helper()
		g.expect(t, "kubectl exec echo -- /echo resolve kubernetes.default", "10.96.0.1")
		for _, service := range []string{"hactl-lb-sync", "hactl-node-approver"} {
			g.expect(t, "grep ^Seccomp: /proc/$(systemctl show --value -p MainPID "+service+")/status", "Seccomp: 2")
		}
		g.expect(t, "hactl services status >&2 && echo well", "well")
	}
	works()
	g.expect(t, "ctr -n k8s.io images list | awk '/kube-apiserver:/ { print $2, $6 }'", "application/vnd.oci.image.index.v1+json linux/amd64,linux/arm64")
	t.Log(g.must(t, "hactl etcd snapshot schedule enable --plain --verify-every 1 2>&1"))
	g.expect(t, "ls /var/lib/hactl/snapshots | grep -q . && echo saved", "saved")
	g.reboot(t)
	works()
	t.Log(g.must(t, "systemctl start hactl-certs.service hactl-snapshots.service; hactl services status; journalctl -u 'hactl-*' -o cat"))
}

func bootArm64(t *testing.T) guest {
	hactl := filepath.Join(t.TempDir(), "hactl")
	compile := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", hactl, "../cmd/hactl")
	compile.Env, compile.Stderr = append(os.Environ(), "GOARCH=arm64", "GOGC=400"), t.Output()
	fatalIf(t, compile.Run())
	artifacts, err := build.EnsureArm64(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	lab := start(t, nodes.Options{Name: "virtual", Bare: true, Artifacts: artifacts, Workers: 1})
	packages := []string{"apparmor", "containerd", "iptables", "nftables", "haproxy", "keepalived", "psmisc", "curl"}
	vm, err := lab.BootGuest(t.Context(), build.Guest{Arm64: true, Packages: packages})
	fatalIf(t, err)
	return connectGuest(t, lab, vm, hactl)
}
