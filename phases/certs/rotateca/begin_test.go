package rotateca

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
)

// withoutKeyID returns a CA as Go made them before 1.15.
func withoutKeyID(name string) *certs.Authority {
	key := must(certs.NewKey(certs.ECDSAP256))
	isCA := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 19}, Critical: true, Value: must(asn1.Marshal(struct{ CA bool }{true}))}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(10, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature, ExtraExtensions: []pkix.Extension{isCA},
	}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return &certs.Authority{Cert: must(x509.ParseCertificate(der)), Key: key}
}

func TestOldCAWithoutKeyID(t *testing.T) {
	var old, next, chain []byte
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.cas[ClusterCA] = withoutKeyID(ClusterCA.commonName())
		cp := w.add("cp")
		cp.install()
		cp.writeCA(ClusterCA.files("/new"), newCA(ClusterCA.commonName()))
		cp.refuses(Request{Keys: []Key{ClusterCA}, From: "/new"}, faults.CodeUsage, "another subject")
		w.drive(only(ClusterCA))
		cas := parseAnchors(cp.read(pki + "ca.crt"))
		next, old, chain = cas[0].encode(), cas[1].encode(), cp.read(pki+"apiserver.crt")
	})
	if name := parseAnchors(next)[0].cert.Subject.String(); name == parseAnchors(old)[0].cert.Subject.String() {
		t.Errorf("both CAs are named %s", name)
	}
	if _, err := exec.LookPath("openssl"); err != nil {
		return
	}
	dir := t.TempDir()
	check(os.WriteFile(filepath.Join(dir, "chain"), chain, 0o600))
	for name, bundle := range map[string][]byte{"old": old, "both": slices.Concat(old, next)} {
		check(os.WriteFile(filepath.Join(dir, name), bundle, 0o600))
		verify := exec.CommandContext(t.Context(), "openssl", "verify", "-no_check_time", "-CAfile", name, "-untrusted", "chain", "chain")
		verify.Dir = dir
		if out, err := verify.CombinedOutput(); err != nil {
			t.Errorf("OpenSSL with the CAs %q: %s", name, out)
		}
	}
}

func TestNodeWithoutHactl(t *testing.T) {
	simulate(t, "Windows", "cp worker", func(w *world, cp *machine) {
		check(w.api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "worker", Labels: map[string]string{corev1.LabelOSStable: "windows"}}}))
		cp.refuses(only(ServiceAccount), faults.CodeUnsafe, "do not run Linux: worker")
		w.drive(only(EtcdCA))
	})
	simulate(t, "NeverRan", "cp worker", func(w *world, cp *machine) {
		cp.complete(only(ClusterCA))
		if got := cp.complete(Request{Goal: Rollback}); got.Outcome != rolledBack {
			w.t.Errorf("got %+v", got)
		}
	})
	waits := func(cp *machine) {
		if got := cp.complete(Request{Goal: Rollback}); !slices.Contains(got.Rotation.Next, "worker") {
			cp.w.t.Errorf("the rollback does not wait for a worker that has the new CA: %+v", got)
		}
	}
	simulate(t, "Interrupted", "cp worker", func(w *world, cp *machine) {
		cp.complete(only(ClusterCA))
		w.fails = func(change string) bool { return change == "start kubelet" }
		if _, err := w.machine("worker").run(Request{}); err == nil {
			w.t.Fatal("the run was not interrupted")
		}
		w.fails = func(string) bool { return false }
		waits(cp)
		w.ends(Rollback, rolledBack)
	})
	simulate(t, "Joined", "cp other", func(w *world, cp *machine) {
		cp.complete(only(ClusterCA))
		time.Sleep(time.Minute)
		check(w.api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "worker", CreationTimestamp: metav1.Now()}}))
		waits(cp)
	})
}
