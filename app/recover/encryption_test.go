package recover

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
)

func TestRestoreNeedsSavedEncryptionKey(t *testing.T) {
	const file = config.DefaultCertsDir + "/" + atrest.FileName
	synctest.Test(t, func(t *testing.T) {
		old, in := apptest.NewWorld(t), apptest.Input()
		in.Config.Cluster.SecretsEncryption = config.On
		old.Must(in)
		w, data := apptest.NewWorld(t), archive(old, "3.7.1", nil)
		w.Balancer = func(context.Context) (net.Conn, error) { return nil, apptest.RefusedDial() }
		w.File("/saved", string(data), 0o600)
		w.File(file, string(atrest.NewKeyring(atrest.NewKey()).Encode()), 0o600)
		restore := RestoreInput{Input: Input{DryRun: true}, File: "/saved", Config: config.NewInit()}
		_, err := Restore(t.Context(), &app.App{Ports: w.Ports()}, restore, func(string) {}, apptest.Silent)
		if err == nil || !strings.Contains(app.Explain(err).String(), atrest.FileName) {
			t.Errorf("a machine with another key is not refused: %v", err)
		}
		w.Gone(file)
		restoreOn(w, data, config.NewInit())
		if !bytes.Equal(w.Read(file), old.Read(file)) || !bytes.Contains(w.Read(config.ManifestsDir+"/kube-apiserver.yaml"), []byte(file)) {
			t.Error("the restored API server does not have the saved key")
		}
	})
}
