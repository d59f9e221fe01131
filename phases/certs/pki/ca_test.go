package pki

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// userCA is a CA that a user brings, with its private key as PEM.
type userCA struct {
	cert, key []byte
}

func newUserCA(t *testing.T, change func(*x509.Certificate)) userCA {
	t.Helper()
	key, err := certs.NewKey(certs.ECDSAP256)
	must(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(5), Subject: pkix.Name{CommonName: "corporate"}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign, NotBefore: epoch.Add(-time.Hour), NotAfter: epoch.Add(certs.DefaultCAValidity),
	}
	change(template)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	cert, err := x509.ParseCertificate(der)
	must(t, err)
	data, err := certs.EncodeKey(key)
	must(t, err)
	return userCA{certs.EncodeCert(cert), data}
}

func plainCA(t *testing.T) userCA { return newUserCA(t, func(*x509.Certificate) {}) }

// A CA that cannot issue what the cluster needs is found before anything is
// written, and no fix removes it.
func TestUsersCARefused(t *testing.T) {
	server := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	client := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	permitted := func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"corp.example"} }
	pair := func(base string, ca userCA) map[string][]byte {
		return map[string][]byte{base + ".crt": ca.cert, base + ".key": ca.key}
	}
	odd := func(base string, change func(*x509.Certificate)) func(*testing.T) map[string][]byte {
		return func(t *testing.T) map[string][]byte { return pair(base, newUserCA(t, change)) }
	}
	cases := map[string]struct {
		phase string
		files func(*testing.T) map[string][]byte
		text  string
	}{
		"ClientsOnly":    {"ca", odd("ca", func(c *x509.Certificate) { c.ExtKeyUsage = client }), "serverAuth"},
		"EtcdServers":    {"etcd-ca", odd("etcd/ca", func(c *x509.Certificate) { c.ExtKeyUsage = server }), "clientAuth"},
		"FrontProxy":     {"front-proxy-ca", odd("front-proxy-ca", func(c *x509.Certificate) { c.ExtKeyUsage = server }), "clientAuth"},
		"Constraints":    {"ca", odd("ca", permitted), "cp1"},
		"EtcdConstraint": {"etcd-ca", odd("etcd/ca", permitted), "localhost"},
		"Expired":        {"ca", odd("ca", func(c *x509.Certificate) { c.NotAfter = epoch.Add(-time.Minute) }), "expired"},
		"Order": {"ca", func(t *testing.T) map[string][]byte {
			sub := plainCA(t)
			return map[string][]byte{"ca.crt": append(plainCA(t).cert, sub.cert...), "ca.key": sub.key}
		}, "put certificate 2 first in /etc/kubernetes/pki/ca.crt"},
		"EtcdOrder": {"etcd-ca", func(t *testing.T) map[string][]byte {
			sub := plainCA(t)
			return map[string][]byte{"etcd/ca.crt": slices.Concat(plainCA(t).cert, plainCA(t).cert, sub.cert), "etcd/ca.key": sub.key}
		}, "put certificate 3 first in /etc/kubernetes/pki/etcd/ca.crt"},
		"KeyInside": {"ca", func(t *testing.T) map[string][]byte {
			ca := plainCA(t)
			return map[string][]byte{"ca.crt": append(ca.cert, ca.key...), "ca.key": ca.key}
		}, "leave only the certificates"},
		"KeyInsideAlone": {"front-proxy-ca", func(t *testing.T) map[string][]byte {
			ca := plainCA(t)
			return map[string][]byte{"front-proxy-ca.crt": append(ca.key, ca.cert...)}
		}, "leave only the certificates"},
		"OtherKey": {"ca", func(t *testing.T) map[string][]byte {
			return map[string][]byte{"ca.crt": plainCA(t).cert, "ca.key": plainCA(t).key}
		}, "it is not the private key of"},
		"Garbage": {"ca", func(t *testing.T) map[string][]byte {
			return map[string][]byte{"ca.crt": []byte("none"), "ca.key": plainCA(t).key}
		}, "put the right file there"},
		"OnlyTheKey": {"ca", func(t *testing.T) map[string][]byte {
			return map[string][]byte{"ca.key": plainCA(t).key, "apiserver.crt": plainCA(t).cert}
		}, "backup"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			task := newTask()
			files := c.files(t)
			for name, data := range files {
				write(t, task, name, data)
			}
			_, err := run(t, Phase(), task, "certs/"+c.phase)
			var fault *faults.Fault
			if !errors.As(err, &fault) || len(fault.Fixes) == 0 {
				t.Fatalf("got %v", err)
			}
			text := strings.Join(fault.Fixes.Texts(), " ")
			if !strings.Contains(err.Error()+text, c.text) {
				t.Errorf("%q is neither in %v nor in %q", c.text, err, fault.Fixes.Texts())
			}
			for _, ca := range []string{"ca.crt", "ca.key"} {
				if _, after, found := strings.Cut(text, "remove "); found && strings.Contains(after, ca) {
					t.Errorf("a fix removes the user's CA: %q", fault.Fixes.Texts())
				}
			}
			if len(snapshot(t, task)) != len(files) {
				t.Error("a file was written")
			}
			if len(Problems(t.Context(), task)) == 0 {
				t.Error("preflight does not find it")
			}
		})
	}
}

func TestUsersCATaken(t *testing.T) {
	cases := map[string]struct {
		change func(*x509.Certificate)
		warns  string
	}{
		"Plain":       {func(*x509.Certificate) {}, ""},
		"EndsSoon":    {func(c *x509.Certificate) { c.NotAfter = epoch.Add(6*24*time.Hour + time.Minute) }, "in 6 days"},
		"EndsInALeaf": {func(c *x509.Certificate) { c.NotAfter = epoch.Add(300 * 24 * time.Hour) }, "in 300 days"},
		"PathLength":  {func(c *x509.Certificate) { c.MaxPathLenZero = true }, ""},
		"Constraints": {func(c *x509.Certificate) { c.ExcludedDNSDomains = []string{"elsewhere.example"} }, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			task, ca := newTask(), newUserCA(t, c.change)
			write(t, task, "ca.crt", ca.cert)
			write(t, task, "ca.key", ca.key)
			warnings, err := warningsOf(t, task)
			must(t, err)
			if c.warns == "" && len(warnings) > 0 || c.warns != "" && (len(warnings) != 1 || !strings.Contains(warnings[0], c.warns)) {
				t.Errorf("warnings %q, want %q", warnings, c.warns)
			}
		})
	}
}

func warningsOf(t *testing.T, task *Task) (list []string, err error) {
	t.Helper()
	err = workflow.Run(t.Context(), []workflow.Phase[Task]{Phase()}, task, workflow.Options{Notify: func(e workflow.Event) {
		if e.Kind == workflow.Warning {
			list = append(list, e.Reason)
		}
	}})
	return list, err
}

// Nobody reads the common name of a serving certificate, or of a client of etcd.
func TestOtherCommonNames(t *testing.T) {
	for name, taken := range map[string]bool{
		"apiserver": true, "etcd-server": true, "etcd-peer": true, "etcd-healthcheck-client": true, "apiserver-etcd-client": true,
		"front-proxy-client": false, "apiserver-kubelet-client": false,
	} {
		for _, cn := range []string{"somebody", ""} {
			task := done(t)
			it := lookup(name)
			ca, own := loadPair(t, task, it.ca), loadPair(t, task, name)
			template := *own.Cert
			template.Subject, template.RawSubject = pkix.Name{CommonName: cn}, nil
			der, err := x509.CreateCertificate(rand.Reader, &template, ca.Cert, own.Key.Public(), ca.Key)
			must(t, err)
			cert, err := x509.ParseCertificate(der)
			must(t, err)
			write(t, task, it.cert(), certs.EncodeCert(cert))
			kinds, err := run(t, Phase(), task, "certs/"+name)
			if (err == nil && kinds[name] == workflow.Unchanged) != taken {
				t.Errorf("%s with the common name %q: %v, %v", name, cn, kinds, err)
			}
		}
	}
}

func TestKeyInsideALeaf(t *testing.T) {
	task := done(t)
	files := snapshot(t, task)
	write(t, task, "apiserver.crt", []byte(files["apiserver.crt"]+files["apiserver.key"]))
	warnings, err := warningsOf(t, task)
	must(t, err)
	if len(warnings) != 1 || !strings.Contains(warnings[0], "apiserver.crt contains a private key") {
		t.Errorf("warnings %q", warnings)
	}
}

// After a rotation, ca.crt holds the old CA too, which signed what is there.
func TestOldCAOfABundle(t *testing.T) {
	task := done(t)
	old, ca := snapshot(t, task)["ca.crt"], plainCA(t)
	write(t, task, "ca.crt", append(ca.cert, old...))
	write(t, task, "ca.key", ca.key)
	if p := Problems(t.Context(), task); len(p) > 0 {
		t.Errorf("got %v", p)
	}
}
