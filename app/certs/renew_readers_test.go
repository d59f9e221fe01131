package certs

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/cri"
)

// renewAll returns the warnings and the result of a renewal as text.
func renewAll(t *testing.T, a *app.App) string {
	t.Helper()
	var said strings.Builder
	r, err := Renew(t.Context(), a, RenewInput{}, func(e phases.Event) {
		if e.Kind == phases.Warning {
			said.WriteString(e.Reason + "\n")
		}
	})
	if err == nil {
		err = r.Text(&said)
	}
	if err != nil || r.renewed() == 0 {
		t.Fatalf("nothing was renewed: %v", err)
	}
	return said.String()
}

func TestRenewNamesWhatStaysOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		for name, mount := range map[string]string{"kube-vip": "/etc/kubernetes/admin.conf", "other": "/etc/kubernetes"} {
			pod := fmt.Sprintf("metadata: {name: %s}\nspec: {volumes: [{hostPath: {path: %s}}]}", name, mount)
			w.File(config.ManifestsDir+"/"+name+".yml", pod, 0o600)
		}
		for _, suffix := range []string{".crt", ".key"} {
			w.File("/var/lib/kubelet/pki/kubelet"+suffix, string(w.MustRead("/etc/kubernetes/pki/etcd/server"+suffix)), 0o600)
		}
		said := renewAll(t, w.app())
		if strings.Count(said, "static pod") != 1 || !strings.Contains(said, "kube-vip") {
			t.Errorf("want a warning about kube-vip alone:\n%s", said)
		}
		if !strings.Contains(said, "does not renew it: hactl certs renew kubelet-serving") {
			t.Errorf("kubelet.crt is left to the kubelet:\n%s", said)
		}
	})
}

func TestKubeadmRenewsWithoutRuntime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		w.Runtime.Break(&cri.SocketError{Reason: cri.ErrNoSocket})
		a := w.app()
		a.Program = "kubeadm"
		if said := renewAll(t, a); !strings.Contains(said, "nothing was restarted") {
			t.Errorf("no warning:\n%s", said)
		}
	})
}
