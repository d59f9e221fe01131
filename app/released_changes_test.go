package app_test

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/apptest"
	appcerts "github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/encryption"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/phases/certs/rotateca"
)

// TestReleasedChanges has the current code end the changes that a release has begun.
func TestReleasedChanges(t *testing.T) {
	datastore := startDatastore(t)
	eachRelease(t, clusterFile, func(t *testing.T, r release) { recordChanges(t, r, datastore) }, func(t *testing.T, r release) {
		for _, tc := range []struct {
			name, state string
			test        func(c *releasedCluster, before map[string]txtar.File)
		}{
			{"RotationWithSealedKeys", "ca-trust", (*releasedCluster).finishesRotation},
			{"RotationHalfSigned", "ca-sign", (*releasedCluster).finishesRotation},
			{"RotationHalfFinished", "ca-finish", (*releasedCluster).finishesRotation},
			{"RotationRolledBack", "ca-sign", (*releasedCluster).rollsRotationBack},
			{"EncryptionWithSealedKey", "encryption-read", (*releasedCluster).finishesKeyChange},
			{"EncryptionHalfSwitched", "encryption-write", (*releasedCluster).finishesKeyChange},
			{"EncryptionHalfDropped", "encryption-drop", (*releasedCluster).finishesKeyChange},
			{"KeyFile", "cluster", (*releasedCluster).usesKeyFile},
			{"UpgradeContinued", "upgrade", (*releasedCluster).finishesUpgrade},
			{"UpgradeRolledBack", "upgrade", (*releasedCluster).rollsUpgradeBack},
		} {
			t.Run(tc.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					setClock(12 * time.Hour) // the recording is over
					tc.test(loadCluster(t, datastore, r.readState(t, tc.state+".txtar")), r.readState(t, clusterFile))
				})
			})
		}
	})
}

// anchors are the files with what a rotation of all keys replaces.
var anchors = []string{pki + "ca.crt", pki + "front-proxy-ca.crt", pki + "etcd/ca.crt", pki + "sa.pub"}

func (h *releasedHost) rotate(in appcerts.RotateInput) *rotateca.Result {
	h.T.Helper()
	in.AllowOutage = true // two members of etcd cannot spare one
	r, err := appcerts.RotateCA(h.T.Context(), h.app, in, apptest.Silent)
	succeed(h.T, err)
	return r
}

func (c *releasedCluster) rotationSecret() config.Secret {
	return config.Secret(bytes.TrimSpace(c.cp1.file(pki + "rotation.key")))
}

// driveRotation runs a command on the hosts that the results name, from cp-1 on.
func (c *releasedCluster) driveRotation(in appcerts.RotateInput) *rotateca.Result {
	c.t.Helper()
	r := c.cp1.rotate(in)
	for next, runs := r.Rotation.Next, 0; len(next) > 0; runs++ {
		h := c.host(next[0])
		if r, next = h.rotate(in), next[1:]; h != c.worker {
			next = r.Rotation.Next
		}
		if runs > 20 {
			c.t.Fatalf("no progress: %+v", r)
		}
	}
	return r
}

func (c *releasedCluster) finishesRotation(before map[string]txtar.File) {
	begun := map[string][]byte{}
	for _, file := range anchors {
		begun[file] = c.cp1.file(file)
	}
	if c.cp1.rotate(appcerts.RotateInput{Status: true}).Rotation.Stage != "finish" {
		c.driveRotation(appcerts.RotateInput{Secret: c.rotationSecret()})
	}
	if r := c.driveRotation(appcerts.RotateInput{Finish: true}); r.Outcome != "finished" {
		c.t.Fatalf("the rotation has ended with %+v", r)
	}
	for _, file := range anchors {
		if got := c.cp1.file(file); bytes.Contains(got, before["cp-1 "+file].Data) || !bytes.Contains(begun[file], got) {
			c.t.Errorf("%s is not the new one that the release made", file)
		}
	}
	c.agreeOnKeys()
}

func (c *releasedCluster) rollsRotationBack(before map[string]txtar.File) {
	if r := c.driveRotation(appcerts.RotateInput{Rollback: true}); r.Outcome != "rolled-back" {
		c.t.Fatalf("the rotation has ended with %+v", r)
	}
	for _, file := range anchors {
		if !bytes.Equal(c.cp1.file(file), before["cp-1 "+file].Data) {
			c.t.Errorf("%s is not as before the rotation", file)
		}
	}
	c.agreeOnKeys()
}

// agreeOnKeys checks that all hosts use the keys of cp-1, and that no secret of a rotation is left.
func (c *releasedCluster) agreeOnKeys() {
	for _, h := range c.hosts() {
		for _, file := range anchors {
			if (h != c.worker || file == pki+"ca.crt") && !bytes.Equal(h.file(file), c.cp1.file(file)) {
				c.t.Errorf("%s has another %s than cp-1", h.NodeName, file)
			}
		}
		if chain, _ := certs.ParseCerts(h.file(kubeletClient)); !trusts(c.cp1.file(pki+"ca.crt"), chain) {
			c.t.Errorf("the kubelet of %s is locked out", h.NodeName)
		}
		if h.file(pki+"rotation.key") != nil || h.file(pki+"ca-signer.crt") != nil || bytes.Contains(h.file(pki+"rotation.json"), []byte(`"secrets"`)) {
			c.t.Errorf("%s keeps files of the rotation", h.NodeName)
		}
	}
	c.sharesKey()
}

func (h *releasedHost) encrypt(action encryption.Action, continues bool) *encryption.Result {
	h.T.Helper()
	var in encryption.Input
	in.Action, in.Continue = action, continues
	r, err := encryption.Change(h.T.Context(), h.app, in, noTitle, apptest.Silent)
	succeed(h.T, err)
	return r
}

// finishEncryption runs what the results name as next.
func (c *releasedCluster) finishEncryption(r *encryption.Result) {
	c.t.Helper()
	for runs := 0; !r.Rotation.Finished; runs++ {
		if runs > 10 || len(r.Rotation.Next) == 0 {
			c.t.Fatalf("no progress: %+v", r)
		}
		r = c.host(r.Rotation.Next[0]).encrypt(encryption.Action(r.Rotation.Command[1]), true)
	}
}

// finishesKeyChange begins on cp-2, which in stage read has to open the key as the release sealed it.
func (c *releasedCluster) finishesKeyChange(before map[string]txtar.File) {
	old := keysIn(before["cp-1 "+keyFile].Data)
	added := slices.DeleteFunc(keysIn(c.cp1.file(keyFile)), func(k string) bool { return slices.Contains(old, k) })
	c.finishEncryption(c.cp2.encrypt(encryption.Rotate, true))
	c.storesOnlyWith(added[0])
	c.remembers(slices.Concat(old, keysIn(before["cp-1 "+historyFile].Data)))
	c.sharesKey()
}

func (c *releasedCluster) usesKeyFile(map[string]txtar.File) {
	key, history := keysIn(c.cp1.file(keyFile))[0], keysIn(c.cp1.file(historyFile))
	c.storesOnlyWith(key)
	c.sharesKey()
	c.findsNoDrift()
	c.finishEncryption(c.cp1.encrypt(encryption.Disable, false))
	c.storesOnlyWith(plain)
	c.remembers(append(history, key))
}

func (c *releasedCluster) storesOnlyWith(key string) {
	c.t.Helper()
	stored := c.secretKeys()
	if used := slices.Compact(slices.Sorted(maps.Values(stored))); !slices.Equal(used, []string{key}) || stored["default/planted"] == "" {
		c.t.Errorf("the Secrets are stored with %q, want %q", stored, key)
	}
	for _, h := range []*releasedHost{c.cp1, c.cp2} {
		if got, want := h.runningKeys(), slices.Compact([]string{key, plain}); !slices.Equal(got, want) {
			c.t.Errorf("%s runs with the keys %q, want %q", h.NodeName, got, want)
		}
		status, err := encryption.Status(c.t.Context(), h.app)
		succeed(c.t, err)
		if status.Rotation != nil || status.Code() != 0 || status.Mode == "custom" {
			c.t.Errorf("the status of %s is %+v", h.NodeName, status)
		}
	}
}

// remembers checks that the history has keys that were dropped.
func (c *releasedCluster) remembers(keys []string) {
	c.t.Helper()
	for _, h := range []*releasedHost{c.cp1, c.cp2} {
		for _, key := range keys {
			if !slices.Contains(keysIn(h.file(historyFile)), key) {
				c.t.Errorf("the history of %s lacks %s", h.NodeName, key)
			}
		}
	}
}

// sharesKey checks that a joining control plane would get the key in use.
func (c *releasedCluster) sharesKey() {
	c.t.Helper()
	account, err := certs.ParseKey(c.cp2.file(pki + "sa.key"))
	succeed(c.t, err)
	key, err := atrest.Fetch(c.t.Context(), c.api, account)
	succeed(c.t, err)
	if want := c.cp2.runningKeys()[0]; !strings.HasPrefix(want, key.Name()+" ") {
		c.t.Errorf("the shared key is %s, want %s", key.Name(), want)
	}
}

func (c *releasedCluster) findsNoDrift() {
	c.t.Helper()
	for _, h := range c.hosts() {
		r, err := upgrade.Diff(c.t.Context(), h.app, upgrade.DiffInput{}, noTitle, apptest.Silent)
		succeed(c.t, err)
		if len(r.Differences)+len(r.Problems) > 0 {
			c.t.Errorf("diff on %s: %+v and problems %+v", h.NodeName, r.Differences, r.Problems)
		}
	}
}

func upgradeTo(version string) upgrade.UpgradeInput {
	in := upgrade.UpgradeInput{Version: version, AllowOutage: true}
	in.Config.Etcd = true
	return in
}

func (c *releasedCluster) runs(version string) {
	c.t.Helper()
	for _, h := range []*releasedHost{c.cp1, c.cp2} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kube-apiserver-" + h.NodeName}}
		succeed(c.t, c.api.Get(c.t.Context(), pod))
		if image := pod.Spec.Containers[0].Image; !strings.HasSuffix(image, ":"+version) {
			c.t.Errorf("%s runs %s, want %s", h.NodeName, image, version)
		}
	}
}

func (c *releasedCluster) finishesUpgrade(map[string]txtar.File) {
	for _, h := range []*releasedHost{c.cp2, c.worker} {
		_, err := upgrade.Upgrade(c.t.Context(), h.app, upgradeTo(""), noTitle, apptest.Silent)
		succeed(c.t, err)
	}
	c.runs(nextVersion)
	c.findsNoDrift()
}

// backups returns the copies of the API server's manifest, the oldest first.
func (h *releasedHost) backups() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.Snapshot())), func(name string) bool {
		return !strings.HasPrefix(name, "/etc/kubernetes/tmp/") || path.Base(name) != path.Base(serverManifest)
	})
}

// The release's backup stays until three newer ones exist.
func (c *releasedCluster) rollsUpgradeBack(before map[string]txtar.File) {
	backup := c.cp1.backups()[0]
	_, err := upgrade.Rollback(c.t.Context(), c.cp1.app, upgradeTo(""), noTitle, apptest.Silent)
	succeed(c.t, err)
	c.runs(firstVersion)
	if !bytes.Equal(c.cp1.file(backup), before["cp-1 "+serverManifest].Data) {
		c.t.Errorf("%s is not the manifest from before the upgrade", backup)
	}
	for _, version := range []string{nextVersion, "v1.37.2"} {
		_, err := upgrade.Upgrade(c.t.Context(), c.cp1.app, upgradeTo(version), noTitle, apptest.Silent)
		succeed(c.t, err)
	}
	if left := c.cp1.backups(); len(left) != 3 || slices.Contains(left, backup) {
		c.t.Errorf("the backups are %q", left)
	}
}
