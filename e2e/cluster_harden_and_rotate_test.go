//go:build linux && e2e && soak

package e2e

import (
	"regexp"
	"slices"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

const hardenedDocument = "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nprofile: hardened\n"

// TestFleetKeys hardens a running cluster with an external etcd, and replaces all its keys.
func TestFleetKeys(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "fleet-keys", Bare: true, ControlPlanes: 1, Workers: 1, EtcdHosts: 1}, "single")
	f.file += `- {name: worker-1, address: 10.0.0.21}
- {name: etcd-1, address: 10.0.0.31, role: etcd}
`
	f.change(t, "apply")
	cp := f.Node("cp-1")
	kubectl(t, cp, "create", "secret", "generic", "kept", "--from-literal=a=b")
	t.Run("Harden", func(t *testing.T) {
		f.file += hardenedDocument
		f.change(t, "apply --allow-outage")
		f.cluster(t, "encryption status", 0, "is enabled on cp-1")
		defer kubectl(t, cp, "delete", "pod", "on-worker-1", "--ignore-not-found", "--wait=false")
		startCISPod(t, cp)
		// Bare machines have neither etcdctl nor curl; TestHardened checks those rows.
		needsTools := func(r cisRow) bool { return regexp.MustCompile(`\b(etcdctl|code|ciphers) `).MatchString(r.script) }
		checkRows(t, cp, slices.DeleteFunc(slices.Concat(controlPlaneRows, kubeletRows), needsTools))
		checkRows(t, f.Node("worker-1"), slices.DeleteFunc(slices.Concat(kubeletRows, podRows), needsTools))
		mustNotDiffer(t, cp)
	})
	t.Run("CA", func(t *testing.T) {
		must(t, cp, "cp", "/etc/kubernetes/admin.conf", "/root/old.conf")
		oldAccess := func() outcome {
			return run(t, cp, "kubectl", "--kubeconfig=/root/old.conf", "--insecure-skip-tls-verify", "get", "--raw", "/api")
		}
		must(t, f.laptop, "hactl", "init", "phase", "certs", "ca", "--cert-dir", "/root/new")
		f.change(t, "rotate-ca all --from new --allow-outage", "still trusted")
		f.cluster(t, "rotate-ca --status", 0, `"sign"`)
		if o := oldAccess(); o.code != 0 {
			t.Errorf("the old kubeconfig is refused before --finish: %s", o.stderr)
		}
		f.change(t, "rotate-ca --finish --allow-outage")
		if oldAccess().code == 0 {
			t.Error("the old kubeconfig still works")
		}
		if must(t, f.Node("worker-1"), "cat", "/etc/kubernetes/pki/ca.crt") != must(t, f.laptop, "cat", "/root/new/ca.crt") {
			t.Error("the worker does not have the supplied CA alone")
		}
		must(t, cp, "test", "!", "-e", "/run/hactl-new-keys")
		reachesKubelet(t, cp, "cp-1", "PodList")
		reachesKubelet(t, cp, "worker-1", "PodList")
	})
	t.Run("Encryption", func(t *testing.T) {
		f.change(t, "encryption rotate --allow-outage")
		f.cluster(t, "encryption status", 0, "is enabled on cp-1")
	})
	f.cluster(t, "apply", 0, "Nothing to do.")
	kubectl(t, cp, "get", "secret", "kept")
}
