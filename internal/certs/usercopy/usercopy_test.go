package usercopy

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

const (
	here      = "https://10.0.0.100:8443"
	elsewhere = "https://10.0.9.100:8443"
	admin     = "kubernetes-admin kubeadm:cluster-admins"
)

var now = time.Date(2030, 1, 11, 0, 0, 0, 0, time.UTC)

// credential describes a context. Its CA has the key with a number, and the certificates have days left.
type credential struct {
	server, user string
	ca           byte
	caDays, days int
}

func certificate(t *testing.T, name string, keyNumber byte, days int) []byte {
	key := ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), keyNumber))
	words := strings.Fields(name) // the groups follow the name
	c := &x509.Certificate{Subject: pkix.Name{CommonName: words[0], Organization: words[1:]}, NotAfter: now.AddDate(0, 0, days)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func write(t *testing.T, m *hosttest.Memory, file string, list ...credential) {
	c := api.NewConfig()
	for i, one := range list {
		name := []string{"first", "second"}[i]
		c.Clusters[name] = &api.Cluster{Server: one.server, CertificateAuthorityData: certificate(t, "kubernetes", one.ca, one.caDays)}
		c.AuthInfos[name] = &api.AuthInfo{ClientCertificateData: certificate(t, one.user, 0, one.days)}
		c.Contexts[name] = &api.Context{Cluster: name, AuthInfo: name}
	}
	c.CurrentContext = "first"
	data, err := clientcmd.Write(*c)
	if err == nil {
		err = m.WriteFile(t.Context(), file, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestStale(t *testing.T) {
	const replace = "install --backup=numbered -m 600 -o root /etc/kubernetes/admin.conf /root/.kube/config"
	fresh := credential{here, admin, 1, 900, 300}
	expired := credential{here, admin, 1, 900, -10}
	other := credential{elsewhere, admin, 2, 900, -10}
	for reason, c := range map[string]struct {
		original      credential
		copied        []credential
		text, command string
	}{
		"a fresh copy":              {fresh, []credential{fresh}, "", ""},
		"another cluster's":         {fresh, []credential{other}, "", ""},
		"the original is expired":   {expired, []credential{expired}, "", ""},
		"another valid user":        {fresh, []credential{{here, "bob", 1, 900, 1}}, "", ""},
		"expired":                   {fresh, []credential{expired}, "expired on 2030-01-01", replace},
		"renewed in time":           {fresh, []credential{{here, admin, 1, 900, 20}}, "expires on 2030-01-31", replace},
		"a new cluster":             {fresh, []credential{{here, admin, 2, 900, 300}}, "another CA", replace},
		"the CA was renewed":        {fresh, []credential{{elsewhere, admin, 1, -1, 300}}, "copy of the CA expired", replace},
		"it holds more":             {fresh, []credential{other, expired}, "the context second in /root/.kube/config", ""},
		"no namesake becomes admin": {fresh, []credential{{here, "kubernetes-admin viewers", 1, 900, -1}}, "not a copy of admin.conf", ""},
		"an old kubeadm's":          {fresh, []credential{{here, "kubernetes-admin system:masters", 1, 900, -1}}, "expired", replace},
		"no user becomes admin":     {fresh, []credential{{here, "bob", 1, 900, -1}}, "not a copy of admin.conf", ""},
	} {
		m := hosttest.NewMemory()
		write(t, m, "/etc/kubernetes/admin.conf", c.original)
		write(t, m, "/root/.kube/config", c.copied...)
		lines := faults.Offer(Stale(t.Context(), m, now)...)
		command := ""
		for _, a := range lines {
			command += a.Command
		}
		if text := strings.Join(lines.Texts(), "\n"); (text == "") != (c.text == "") || !strings.Contains(text, c.text) ||
			command != c.command {
			t.Errorf("%s: %q", reason, text)
		}
	}
}

func TestTheSudoUserKeepsTheFile(t *testing.T) {
	m := hosttest.NewMemory()
	write(t, m, "/etc/kubernetes/admin.conf", credential{here, admin, 1, 900, 300})
	write(t, m, "/srv/my home/.kube/config", credential{here, admin, 1, 900, -1})
	m.Handle("getent", func([]string) ([]byte, error) { return []byte("ann:x:1000:1000::/srv/my home:/bin/sh\n"), nil })
	if advice := Stale(t.Context(), m, now); len(advice) > 0 {
		t.Errorf("without sudo: %v", advice)
	}
	if err := m.WriteFile(t.Context(), "/proc/self/environ", []byte("HOME=/root\x00SUDO_USER=ann\x00"), 0o400); err != nil {
		t.Fatal(err)
	}
	const want = "sudo install --backup=numbered -m 600 -o ann /etc/kubernetes/admin.conf '/srv/my home/.kube/config'"
	if advice := Stale(t.Context(), m, now); len(advice) != 1 || advice[0].Command != want {
		t.Errorf("with sudo: %v", advice)
	}
}
