//go:build linux && e2e && soak

package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/certs"
)

var embeddedCert = regexp.MustCompile(`client-certificate-data: (\S+)`)

// expire reboots hosts with certificates that expired an hour ago, after a year. The CAs stay valid.
func (f *fleetLab) expire(t *testing.T, hosts ...string) {
	t.Helper()
	var cas []tls.Certificate
	for _, name := range hosts {
		n := f.Node(name)
		for key := range strings.FieldsSeq(must(t, n, "find", pkiDir, "-name", "*ca.key")) {
			both := []byte(must(t, n, "cat", strings.TrimSuffix(key, "key")+"crt", key))
			ca, err := tls.X509KeyPair(both, both)
			if err != nil {
				t.Fatal(err)
			}
			cas = append(cas, ca)
		}
		const list = `cd /etc/kubernetes; realpath -qe *.conf pki/*.crt pki/etcd/*.crt /var/lib/kubelet/pki/*current.pem | grep -v ca.crt`
		for file := range strings.FieldsSeq(must(t, n, "sh", "-c", list)) {
			text := must(t, n, "cat", file) + "\n"
			if found := embeddedCert.FindStringSubmatch(text); found != nil {
				cert, _ := base64.StdEncoding.DecodeString(found[1])
				text = strings.Replace(text, found[1], base64.StdEncoding.EncodeToString(signExpired(t, cert, cas)), 1)
			}
			if err := n.WriteFile(t.Context(), file, signExpired(t, []byte(text), cas), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	f.cutPower(t, hosts...)
	f.powerOn(t, hosts...)
}

// signExpired replaces the first certificate of a text, if it has one.
func signExpired(t *testing.T, text []byte, cas []tls.Certificate) []byte {
	t.Helper()
	list, err := certs.ParseCerts(text)
	if err != nil {
		return text
	}
	leaf := list[0]
	leaf.NotAfter = time.Now().Add(-time.Hour)
	leaf.NotBefore = leaf.NotAfter.AddDate(-1, 0, 0)
	for _, ca := range cas {
		if leaf.CheckSignatureFrom(ca.Leaf) != nil {
			continue
		}
		signed, err := x509.CreateCertificate(rand.Reader, leaf, ca.Leaf, leaf.PublicKey, ca.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		_, rest := pem.Decode(text)
		return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), rest...)
	}
	t.Fatalf("no CA has signed %s", leaf.Subject)
	return nil
}
