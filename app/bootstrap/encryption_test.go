package bootstrap_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/bootstrap/publish"
)

const (
	atRestFile     = config.DefaultCertsDir + "/" + atrest.FileName
	atRestManifest = config.ManifestsDir + "/kube-apiserver.yaml"
)

func encryptingInit() bootstrap.InitInput {
	in := apptest.Input()
	in.Config.Cluster.SecretsEncryption = config.On
	return in
}

func TestInitEncrypts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, dry := apptest.NewWorld(t), encryptingInit()
		dry.Config.DryRun = true
		r, _, err := w.Init(t.Context(), dry, nil)
		if err != nil || !strings.Contains(fmt.Sprint(r.DryRun), `secret: "[key]"`) {
			t.Errorf("the dry run does not show the file without its key: %v", err)
		}
		reusing := encryptingInit()
		reusing.AllowEtcdData = true
		if _, _, err := w.Init(t.Context(), reusing, nil); err == nil || !strings.Contains(err.Error(), "would not fit") {
			t.Errorf("init makes a new key for existing data: %v", err)
		}
		w.Must(encryptingInit())
		ring, err := atrest.Decode(w.Read(atRestFile))
		key := ring.Keys[ring.Write]
		if err != nil || strings.Contains(fmt.Sprint(w.Objects()), base64.StdEncoding.EncodeToString(key[:])) {
			t.Errorf("an object shows the key: %v", err)
		}
		w.Must(encryptingInit())
		alone := apptest.Input() // it says nothing of encryption
		alone.Only = []string{"control-plane", "upload-config"}
		w.Must(alone)
		c, err := publish.FetchCluster(t.Context(), w.API)
		if err != nil || atrest.ModeOf(c) != atrest.Enabled || !strings.Contains(string(w.Read(atRestManifest)), atRestFile) {
			t.Errorf("the flag is lost: %v", err)
		}
		if string(w.Read(atRestFile)) != string(ring.Encode()) {
			t.Error("the key has changed")
		}
		w.Gone(atRestFile)
		if _, _, err := w.Init(t.Context(), encryptingInit(), nil); err == nil || !strings.Contains(err.Error(), "is missing") {
			t.Errorf("init replaces a lost key: %v", err)
		}
	})
}

func TestJoinGetsEncryptionKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorldOf(t, encryptingInit())
		old, rotated := string(w.First.Read(atRestFile)), string(atrest.NewKeyring(atrest.NewKey()).Encode())
		w.First.File(atRestFile, rotated, 0o600)
		if err := w.API.Delete(t.Context(), atrest.Secret()); err != nil {
			t.Fatal(err)
		}
		refusedJoin(w, apptest.Plane(), faults.CodePreflight, "cannot get the key")
		if err := atrest.Publish(t.Context(), w.API, w.First.Host); err != nil {
			t.Fatal(err)
		}
		w.File(atRestFile, old, 0o600)
		refusedJoin(w, apptest.Plane(), faults.CodePreflight, "other encryption keys")
		w.Gone(atRestFile)
		w.MustJoin(apptest.Plane())
		if string(w.Read(w.Host, atRestFile)) != rotated || !strings.Contains(string(w.Read(w.Host, atRestManifest)), atRestFile) {
			t.Error("the new API server does not have the current key")
		}
	})
}

func TestJoinDuringRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		r := &rotation.Record{Kind: rotation.Encryption, Stages: []string{"read"}}
		if err := (rotation.Store{API: w.API}).Begin(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		refusedJoin(w, apptest.Plane(), faults.CodeUnsafe, "must wait")
		w.MustJoin(apptest.Worker())
	})
}
