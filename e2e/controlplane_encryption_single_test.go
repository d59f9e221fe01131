//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestEncryptionAlone has an independent cluster on each node.
func TestEncryptionAlone(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name string
		test func(*testing.T, *nodes.Lab, *nodes.Node)
	}{
		{"SQLite", encryptSQLite}, {"Snapshots", restoreEncrypted}, {"PowerCuts", encryptWithPowerCuts}, {"Custom", keepCustomEncryption},
	}
	lab := withKine(t, nodes.Options{Name: "encrypt-alone", ControlPlanes: len(cases)})
	var group sync.WaitGroup
	for i, c := range cases {
		group.Go(func() {
			t.Run(c.name, func(t *testing.T) {
				n := lab.Nodes()[i]
				c.test(t, lab, n)
				if !t.Failed() {
					fatalIf(t, n.PowerOff(t.Context())) // the others get its processor time
				}
			})
		})
	}
	group.Wait()
}

func encryptSQLite(t *testing.T, lab *nodes.Lab, n *nodes.Node) {
	mustHactl(t, n, "init", "--datastore", "sqlite")
	a := plantSecret(t, lab, n)
	a.refusedWith(t, hactl(t, n, "encryption", "enable"), "--allow-outage")
	a.refusedWith(t, hactl(t, n, "encryption", "rotate"), "no key to rotate")
	a.plain(t)
	a.kill(t, n, "enable", point{"read/server", "started", 3 * time.Second})
	a.drive(t, n, "enable")
	a.encrypted(t)
	mustNotDiffer(t, n)
	t.Log(mustHactl(t, n, "encryption", "disable", "--allow-outage").stdout)
	a.plain(t)
	mustNotDiffer(t, n)
}

// restoreEncrypted restores snapshots from before, during and after a rotation.
func restoreEncrypted(t *testing.T, lab *nodes.Lab, n *nodes.Node) {
	mustHactl(t, n, "init", "--secrets-encryption")
	a := plantSecret(t, lab, n)
	save := func(name string) { mustHactl(t, n, "etcd", "snapshot", "save", "--plain", "/root/"+name) }
	first := a.encrypted(t)
	save("before")
	a.kill(t, n, "rotate", point{"write/prove", "started", 0})
	kubectl(t, n, "create", "secret", "generic", "with-new-key")
	save("during")
	a.drive(t, n, "rotate")
	second := a.encrypted(t)
	save("after")
	for name, want := range map[string]string{"before": first, "during": second, "after": second} {
		mustHactl(t, n, "etcd", "snapshot", "verify", "/root/"+name)
		reset(t, n)
		must(t, n, "test", "!", "-e", atRestFile)
		mustHactl(t, n, "recover", "--snapshot", "/root/"+name, "--yes")
		a.readable(t)
		a.drive(t, n, "rotate --continue")
		if got := a.encrypted(t); got != want || first == second {
			t.Errorf("%s the rotation from %s to %s: the restored cluster has %s", name, first, second, got)
		}
	}
}

func encryptWithPowerCuts(t *testing.T, lab *nodes.Lab, n *nodes.Node) {
	mustHactl(t, n, "init", "--secrets-encryption", "--feature-gates", "RootlessControlPlane=true")
	a := plantSecret(t, lab, n)
	first := a.encrypted(t)
	for _, stage := range []string{"read", "write", "drop"} {
		a.cutPower(t, n, "rotate", point{stage + "/server", "started", time.Second})
	}
	a.refusedWith(t, hactl(t, n, a.arguments("rotate --rollback")...), "too late")
	a.drive(t, n, "rotate")
	if a.encrypted(t) == first {
		t.Error("the key has not changed")
	}
}

func keepCustomEncryption(t *testing.T, lab *nodes.Lab, n *nodes.Node) {
	must(t, n, "mkdir", "-p", path.Dir(encryptionFile))
	fatalIf(t, n.WriteFile(t.Context(), encryptionFile, []byte(encryption), 0o600))
	text := "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n" + encrypted + wantsEncryption
	fatalIf(t, n.WriteFile(t.Context(), initFile, []byte(text), 0o600))
	mustHactl(t, n, "init", "--config", initFile)
	a, before := plantSecret(t, lab, n), manifests(t, n)
	for _, command := range []string{"enable", "rotate", "disable"} {
		a.refusedWith(t, hactl(t, n, a.arguments(command)...), "did not write")
	}
	if said := mustHactl(t, n, "encryption", "status").stdout; !strings.Contains(said, "aescbc:one") {
		t.Errorf("the status does not name the user's key:\n%s", said)
	}
	must(t, n, "test", "!", "-e", atRestFile)
	if manifests(t, n) != before {
		t.Error("a manifest has changed")
	}
}

// TestEncryptionOldest uses the oldest release, a cluster made by kubeadm, and an external etcd.
func TestEncryptionOldest(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "encrypt-old", ControlPlanes: 1, From: "v1.30"})
	n := lab.Node("cp-1")
	externalEtcd(t, []*nodes.Node{n})
	text := fmt.Sprintf(`apiVersion: kubeadm.k8s.io/v1beta3
kind: ClusterConfiguration
kubernetesVersion: %s
etcd:
  external:
    endpoints: ["https://%s:2379"]
    caFile: /etc/kubernetes/pki/etcd/ca.crt
    certFile: /etc/kubernetes/pki/apiserver-etcd-client.crt
    keyFile: /etc/kubernetes/pki/apiserver-etcd-client.key
`, lab.Versions().Kubernetes, n.Address())
	fatalIf(t, n.WriteFile(t.Context(), initFile, []byte(text), 0o600))
	runKubeadm(t, lab, n, "init", "--config", initFile)
	a := plantSecret(t, lab, n)
	a.drive(t, n, "enable")
	key := a.encrypted(t)
	t.Run("Kubeadm", func(t *testing.T) {
		runKubeadm(t, lab, n, "upgrade", "node", "--certificate-renewal=false")
		a.encrypted(t)
	})
	for _, stage := range []string{"read", "write"} {
		t.Run("Rollback-"+stage, func(t *testing.T) {
			a.kill(t, n, "rotate", point{stage + "/server", "started", time.Second})
			a.drive(t, n, "rotate --rollback")
			if got := a.encrypted(t); got != key {
				t.Errorf("the key is %s, want %s", got, key)
			}
		})
	}
}
