package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	certutil "k8s.io/client-go/util/cert"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// renewAll returns the warnings and the result of a renewal as text.
func renewAll(t *testing.T, a *app.App) string {
	t.Helper()
	var said strings.Builder
	r, err := Renew(t.Context(), a, RenewInput{}, func(e workflow.Event) {
		if e.Kind == workflow.Warning {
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
			pod := fmt.Sprintf("metadata: {name: %s}\nspec: {volumes: [{name: v, hostPath: {path: %s}}], "+
				"containers: [{image: 'vip:1', imagePullPolicy: Always, volumeMounts: [{name: v}]}]}", name, mount)
			w.File(config.ManifestsDir+"/"+name+".yml", pod, 0o600)
		}
		for _, suffix := range []string{".crt", ".key"} {
			w.File("/var/lib/kubelet/pki/kubelet"+suffix, string(w.MustRead("/etc/kubernetes/pki/etcd/server"+suffix)), 0o600)
		}
		w.Runtime.OnPull(func(context.Context, string) error { return errors.New("no route to host") })
		said := renewAll(t, w.app())
		if strings.Count(said, "only if its registry answers") != 1 || !strings.Contains(said, "kube-vip") {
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

func TestWorkerRenewsSelfSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		for _, file := range append(nodefiles.Manifests(), config.DefaultCertsDir+"/ca.key") {
			w.Gone(file)
		}
		crt, key, err := certutil.GenerateSelfSignedCertKey("cp-1", nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		w.File("/etc/default/kubelet", "KUBELET_EXTRA_ARGS=--cert-dir=/certs", 0o644)
		w.File("/certs/kubelet.crt", string(crt), 0o644)
		w.File("/certs/kubelet.key", string(key), 0o600)
		w.Host.HandleService(config.KubeletUnit, func(host.ServiceAction) error { return nil })
		for range 2 {
			r, err := w.renew(RenewInput{Items: []string{"kubelet-serving"}})
			if err != nil || !slices.Equal(r.Restarted, []string{"kubelet"}) {
				t.Fatalf("%+v, %v", r, err)
			}
			pair, err := tls.X509KeyPair(w.Read("/certs/kubelet.crt"), w.Read("/certs/kubelet.key"))
			if err != nil || pair.Leaf.NotAfter.Before(w.Now()) || pair.Leaf.VerifyHostname("cp-1") != nil {
				t.Errorf("the new certificate is not valid: %v", err)
			}
		}
	})
}
