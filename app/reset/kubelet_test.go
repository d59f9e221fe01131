package reset

import (
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

func TestResetFollowsKubelet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorkerWorld(t)
		w.File(kubeletconf.FlagsFile, `KUBELET_KUBEADM_ARGS="--root-dir=/data --cert-dir=/certs `+
			`--pod-manifest-path=/static --container-runtime-endpoint=unix:///own.sock"`, 0o600)
		stays := map[string]bool{
			"/data/pods/1/token": false, "/certs/kubelet.key": false, "/static/kube-scheduler.yaml": false,
			"/data/database": true, "/certs/web.key": true, "/static/own.yaml": true,
		}
		for file := range stays {
			w.File(file, "", 0o600)
		}
		in := Input{Config: &config.Reset{Force: true}}
		if _, _, err := w.reset(t.Context(), in); err != nil || in.Config.CRISocket != "unix:///own.sock" {
			t.Fatalf("with %s: %v", in.Config.CRISocket, err)
		}
		for file, want := range stays {
			if got := nodefiles.Any(t.Context(), w.Host, file); got != want {
				t.Errorf("%s exists: %t, want %t", file, got, want)
			}
		}
	})
}
