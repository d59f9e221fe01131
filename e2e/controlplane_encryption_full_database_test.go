//go:build linux && e2e && soak

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/e2e/nodes"
)

const (
	tightQuota = 128 << 20
	ownEtcdctl = "etcdctl --cacert " + pkiDir + "/etcd/ca.crt --cert " + pkiDir + "/etcd/peer.crt --key " + pkiDir + "/etcd/peer.key"
	// wasteRevision leaves a superseded revision of a megabyte.
	wasteRevision = "yes | head -c 1000000 | " + ownEtcdctl + " put /waste >/dev/null"
)

// TestEncryptionFull changes the keys of a database whose Secrets take more than half of its quota.
func TestEncryptionFull(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "encrypt-full", ControlPlanes: 1})
	n := lab.Node("cp-1")
	text := fmt.Sprintf("apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"+
		"etcd: {local: {extraArgs: [{name: quota-backend-bytes, value: '%d'}]}}\n", tightQuota)
	fatalIf(t, n.WriteFile(t.Context(), initFile, []byte(text), 0o600))
	mustHactl(t, n, "init", "--config", initFile, "--skip-phases", "addon")
	a := plantSecret(t, lab, n)
	a.createSecrets(t, 66, corev1.MaxSecretSize)
	if size := databaseSize(t, n); size <= tightQuota/2 {
		t.Fatalf("the database has only %d bytes", size)
	}
	var key string
	prerequisite(t, "Enable", func(t *testing.T) {
		a.drive(t, n, "enable")
		key = a.encrypted(t)
		acceptsWrites(t, n)
	})
	prerequisite(t, "FullInTheMiddle", func(t *testing.T) {
		mustHactl(t, n, "etcd", "defrag", "--force", "--allow-outage")
		a.kill(t, n, "rotate", point{"write/rewrite", "started", time.Second})
		must(t, n, "sh", "-c", "while "+wasteRevision+"; do :; done")
		for _, command := range []string{"rotate --continue", "rotate --rollback"} {
			a.refusedUnchanged(t, command, "hactl etcd alarm disarm")
		}
		mustHactl(t, n, "etcd", "alarm", "disarm")
		a.drive(t, n, "rotate --continue")
		if a.encrypted(t) == key {
			t.Error("the key has not changed")
		}
		acceptsWrites(t, n)
	})
	t.Run("NoRoom", func(t *testing.T) {
		for databaseSize(t, n) < tightQuota-20<<20 {
			must(t, n, "sh", "-ec", "for i in 1 2 3 4; do "+wasteRevision+"; done")
		}
		a.refusedUnchanged(t, "disable", "too little room")
		if got := kubectl(t, n, "-n", "kube-system", "get", "configmap", "hactl-rotation", "-o", "jsonpath={.data}"); got != "" {
			t.Errorf("a change has begun: %s", got)
		}
		acceptsWrites(t, n)
	})
}

func (a *atRest) refusedUnchanged(t *testing.T, command, says string) {
	t.Helper()
	n := a.planes[0]
	before := keySums(t, n)
	o := hactl(t, n, a.arguments(command)...)
	if o.code != 5 || !strings.Contains(o.stdout+o.stderr, says) || keySums(t, n) != before {
		t.Errorf("%s: exit code %d, want 5 with %q and no changed file\n%s%s", command, o.code, says, o.stdout, o.stderr)
	}
}

func databaseSize(t *testing.T, n *nodes.Node) int64 {
	t.Helper()
	var members []struct{ Status struct{ DBSize int64 } }
	fatalIf(t, json.Unmarshal([]byte(must(t, n, "sh", "-c", ownEtcdctl+" endpoint status -w json")), &members))
	t.Logf("the database has %d of %d MiB", members[0].Status.DBSize>>20, tightQuota>>20)
	return members[0].Status.DBSize
}

func acceptsWrites(t *testing.T, n *nodes.Node) {
	t.Helper()
	databaseSize(t, n)
	kubectl(t, n, "create", "configmap", "written")
	kubectl(t, n, "delete", "configmap", "written")
}
