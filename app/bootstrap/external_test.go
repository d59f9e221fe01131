package bootstrap_test

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	appcerts "github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// sign does what the people of an external CA do with a request.
func sign(w *apptest.World, a apptest.ExternalCA, file string) []byte {
	w.T.Helper()
	r, err := certs.ParseRequest(w.Read(file))
	if err != nil {
		w.T.Fatal(err)
	}
	template := &x509.Certificate{
		Subject: r.Subject, DNSNames: r.DNSNames, IPAddresses: r.IPAddresses,
		NotBefore: w.Now(), NotAfter: w.Now().Add(24 * time.Hour), ExtraExtensions: r.Extensions[len(r.Extensions)-1:],
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.Cert, r.PublicKey, a.Key)
	if err != nil {
		w.T.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		w.T.Fatal(err)
	}
	return certs.EncodeCert(cert)
}

// completeWith puts the certificate into a kubeconfig.
func completeWith(w *apptest.World, file string, cert []byte) {
	w.T.Helper()
	conf, err := clientcmd.Load(w.Read(file))
	if err != nil {
		w.T.Fatal(err)
	}
	conf.AuthInfos[conf.Contexts[conf.CurrentContext].AuthInfo].ClientCertificateData = cert
	data, err := clientcmd.Write(*conf)
	if err != nil {
		w.T.Fatal(err)
	}
	w.File(file, string(data), 0o600)
}

// externalInput is input without uploaded certificates.
func externalInput() bootstrap.InitInput {
	in := apptest.Input()
	in.UploadCerts, in.Config.CertificateKey = false, ""
	return in
}

// With an external CA, hactl makes keys and requests, refuses to begin while
// something is missing, and then initialises the cluster without any CA key.
func TestExternalCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		const pki = "/etc/kubernetes/pki"
		cas := map[string]apptest.ExternalCA{}
		for file, name := range map[string]string{"ca": "kubernetes", "front-proxy-ca": "front-proxy-ca", "etcd/ca": "etcd-ca"} {
			cas[file] = apptest.NewAuthority(t, w.Now(), name)
			w.File(path.Join(pki, file+".crt"), cas[file].PEM, 0o644)
		}
		refused := func(when string) {
			t.Helper()
			before := w.Snapshot()
			_, _, err := w.Init(t.Context(), externalInput(), nil)
			if x := app.Explain(err); x.Code != faults.CodePreflight || len(x.Fix) == 0 {
				t.Errorf("%s: %v", when, x)
			}
			if len(before) != len(w.Snapshot()) {
				t.Errorf("%s: init has begun", when)
			}
		}
		refused("without certificates")
		for range 2 { // the second run finds everything
			r, err := appcerts.SigningRequests(t.Context(), &app.App{Ports: w.Ports()}, appcerts.RequestsInput{Config: externalInput().Config, KubeconfigDir: config.KubernetesDir}, func(workflow.Event) {})
			if err != nil || len(r.Requests) != 12 {
				t.Fatal(r, err)
			}
			for _, file := range r.Requests {
				ca := cas["ca"]
				switch {
				case strings.HasPrefix(file, pki+"/etcd/"), strings.Contains(file, "apiserver-etcd"):
					ca = cas["etcd/ca"]
				case strings.Contains(file, "front-proxy"):
					ca = cas["front-proxy-ca"]
				}
				cert := sign(w, ca, file)
				if conf := strings.TrimSuffix(file, ".csr"); strings.HasSuffix(conf, ".conf") {
					completeWith(w, conf, cert)
				} else {
					w.File(conf+".crt", string(cert), 0o644)
				}
			}
		}
		conf := w.Read("/etc/kubernetes/scheduler.conf")
		w.Gone("/etc/kubernetes/scheduler.conf")
		refused("without one kubeconfig")
		w.File("/etc/kubernetes/scheduler.conf", string(conf), 0o600)

		dry := externalInput()
		dry.Config.DryRun = true
		if _, _, err := w.Init(t.Context(), dry, nil); err != nil {
			t.Fatal("dry run: ", app.Explain(err))
		}
		r, _, err := w.Init(t.Context(), externalInput(), nil)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		var text bytes.Buffer
		if err := r.Text(&text); err != nil || !strings.Contains(text.String(), "hactl certs generate-csr") || strings.Contains(text.String(), "upload-certs") {
			t.Errorf("how to join (%v):\n%s", err, text.String())
		}
		for _, file := range []string{"ca.key", "front-proxy-ca.key", "etcd/ca.key"} {
			if _, err := w.Host.Stat(t.Context(), path.Join(pki, file)); err == nil {
				t.Errorf("hactl made %s", file)
			}
		}
		if manifest := w.Read("/etc/kubernetes/manifests/kube-controller-manager.yaml"); !bytes.Contains(manifest, []byte("--cluster-signing-key-file=\n")) {
			t.Error("kube-controller-manager is to sign with a key that is not here")
		}
		_, err = appcerts.UserKubeconfig(t.Context(), &app.App{Ports: w.Ports()}, appcerts.UserInput{Access: apptest.Access(), Name: "jane", Validity: time.Hour}, func(workflow.Event) {})
		if !errors.Is(err, certs.ErrExternalCA) {
			t.Errorf("a certificate for a user: %v", err)
		}
	})
}
