package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"net"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/renewal"
)

// renewWorld is a machine after init, whose servers show the certificates on its disk.
type renewWorld struct {
	*apptest.World
	ahead time.Duration // of the clock
}

func newRenewWorld(t *testing.T) *renewWorld {
	w := &renewWorld{World: apptest.NewWorld(t)}
	w.Host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true})
	if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
		t.Fatal(err)
	}
	// The kubelet has made no certificate of its own, so that the first one counts.
	return w
}

func (w *renewWorld) renew(in RenewInput) (*RenewResult, error) {
	return Renew(w.T.Context(), w.app(), in, func(workflow.Event) {})
}

func (w *renewWorld) app() *app.App { return w.Renewal(w.ahead) }

// leaves are the certificates of the node, by file.
func (w *renewWorld) leaves() map[string]*x509.Certificate {
	found := map[string]*x509.Certificate{}
	for _, it := range []string{"apiserver", "apiserver-kubelet-client", "front-proxy-client", "etcd/server", "etcd/peer", "etcd/healthcheck-client", "apiserver-etcd-client"} {
		list, err := certs.ParseCerts(w.MustRead("/etc/kubernetes/pki/" + it + ".crt"))
		if err != nil {
			w.T.Fatal(err)
		}
		found[it] = list[0]
	}
	for _, it := range []string{"admin", "super-admin", "controller-manager", "scheduler"} {
		k, err := nodefiles.ParseKubeconfig(w.MustRead("/etc/kubernetes/" + it + ".conf"))
		if err != nil {
			w.T.Fatal(err)
		}
		list, err := certs.ParseCerts(k.User.ClientCertificateData)
		if err != nil {
			w.T.Fatal(err)
		}
		found[it] = list[0]
	}
	return found
}

func renewedItems(r *RenewResult) (names []string) {
	for _, it := range r.Items {
		if it.State == renewal.Renewed {
			names = append(names, it.Name)
		}
	}
	return names
}

func TestRenewAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		before := w.leaves()
		w.ahead = 24 * time.Hour
		r, err := w.renew(RenewInput{})
		if err != nil {
			t.Fatal(err)
		}
		if r.Settings != "ConfigMap kube-system/kubeadm-config" || len(r.Served) != 3 || r.Backup == "" {
			t.Errorf("got %+v", r)
		}
		for name, now := range w.leaves() {
			old := before[name]
			if now.Equal(old) || certs.SamePublicKey(now.PublicKey, old.PublicKey) {
				t.Errorf("%s: certificate or key is the old one", name)
			}
			if now.Subject.String() != old.Subject.String() || !slices.Equal(now.DNSNames, old.DNSNames) || len(now.IPAddresses) != len(old.IPAddresses) {
				t.Errorf("%s: %v %v became %v %v", name, old.Subject, old.DNSNames, now.Subject, now.DNSNames)
			}
			if got := now.NotAfter.Sub(old.NotAfter); got < 24*time.Hour || got > 25*time.Hour {
				t.Errorf("%s ends %v after the old one", name, got)
			}
		}
		if r, err = w.renew(RenewInput{Past: 0.7}); err != nil || len(renewedItems(r)) > 0 || r.Backup != "" {
			t.Errorf("there is nothing to do, got %+v, %v", r, err)
		}
		now := w.leaves()
		p := w.Ports()
		p.DialTCP = func(context.Context, string, string) (net.Conn, error) { return w.Serve(), nil }
		list, err := renewal.Backups(t.Context(), &renewal.Task{Host: w.Host, Backups: renewalBackups})
		if err != nil || len(list) != 1 {
			t.Fatalf("backups: %q, %v", list, err)
		}
		if _, err := w.renew(RenewInput{Restore: list[0], Items: []string{"apiserver"}}); err != nil {
			t.Fatal(err)
		}
		if got := w.leaves(); !got["apiserver"].Equal(before["apiserver"]) || !got["admin"].Equal(now["admin"]) {
			t.Error("the old certificate is not back, or another one was touched")
		}
	})
}

// TestRenewWorker: the kubelet of a worker renews its certificate itself.
func TestRenewWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		pair := slices.Concat(w.MustRead("/etc/kubernetes/pki/apiserver-kubelet-client.crt"), w.MustRead("/etc/kubernetes/pki/apiserver-kubelet-client.key"))
		w.File("/var/lib/kubelet/pki/kubelet-client-current.pem", string(pair), 0o600)
		for file := range w.Snapshot() {
			if strings.HasPrefix(file, "/etc/kubernetes/") && path.Base(file) != "kubelet.conf" && file != "/etc/kubernetes/pki/ca.crt" {
				_ = w.Host.Remove(t.Context(), file) // directories that are not empty stay
			}
		}
		r, err := w.renew(RenewInput{})
		if err != nil {
			t.Fatal(err)
		}
		if list := renewedItems(r); len(list) > 0 {
			t.Errorf("renewed: %q", list)
		}
	})
}

// After a failure at any change, the same command finishes the work and renews nothing
// twice.
func TestRenewInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		for n, failed := int64(1), true; failed; n++ {
			before := w.leaves()
			w.Dead.Store(true)
			w.Fuse.Store(n)
			_, err := w.renew(RenewInput{})
			w.Dead.Store(false)
			w.Fuse.Store(0)
			failed = err != nil
			if failed && !errors.Is(err, apptest.ErrFuse) {
				t.Fatalf("change %d: %v", n, err)
			}
			half := w.leaves()
			time.Sleep(time.Minute)
			if failed {
				if _, err := w.renew(RenewInput{}); err != nil {
					t.Fatalf("change %d: again: %v", n, err)
				}
			}
			for name, now := range w.leaves() {
				if now.Equal(before[name]) {
					t.Errorf("change %d: %s was not renewed", n, name)
				}
				if now.NotBefore.After(half[name].NotBefore) && !half[name].Equal(before[name]) {
					t.Errorf("change %d: %s was renewed twice", n, name)
				}
			}
			if n > 200 {
				t.Fatal("it never ends")
			}
		}
	})
}

// After a failure at any change, the same command still puts back the certificates that it began
// with, and not the ones that it has just saved.
func TestRestoreInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		restore := func() error {
			_, err := Restore(t.Context(), w.app(), RenewInput{}, "", func(workflow.Event) {})
			return err
		}
		for n, failed := int64(1), true; failed && n < 200; n++ {
			before := w.leaves()
			time.Sleep(time.Minute)
			if _, err := w.renew(RenewInput{Items: []string{"apiserver", "admin.conf"}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			w.Dead.Store(true)
			w.Fuse.Store(n)
			err := restore()
			w.Dead.Store(false)
			w.Fuse.Store(0)
			if failed = err != nil; failed {
				if !errors.Is(err, apptest.ErrFuse) {
					t.Fatalf("change %d: %v", n, err)
				}
				if err := restore(); err != nil {
					t.Fatalf("change %d: again: %v", n, err)
				}
			}
			for name, now := range w.leaves() {
				if !now.Equal(before[name]) {
					t.Errorf("change %d: %s is not back", n, name)
				}
			}
		}
	})
}

// A reset leaves backups. One of an interrupted run must not be continued in another cluster.
func TestRenewAfterReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		earlier := newRenewWorld(t)
		earlier.Dead.Store(true)
		earlier.Fuse.Store(3)
		if _, err := earlier.renew(RenewInput{}); !errors.Is(err, apptest.ErrFuse) {
			t.Fatal(err)
		}
		w := newRenewWorld(t)
		for _, c := range earlier.Host.Changes() {
			if c.Kind == host.FileWritten && strings.HasPrefix(c.Path, renewalBackups) {
				w.File(c.Path, string(c.New), c.Mode)
			}
		}
		before := w.leaves()
		time.Sleep(time.Minute)
		r, err := w.renew(RenewInput{})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if saved := w.MustRead(r.Backup + "/etc/kubernetes/pki/apiserver.crt"); string(saved) != string(certs.EncodeCert(before["apiserver"])) {
			t.Errorf("%s has not the certificate that was replaced", r.Backup)
		}
	})
}

// What a run leaves that was killed before it had saved anything is removed.
func TestRenewKilledEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		dir := renewalBackups + "/hactl-certs-20000101-000000"
		if err := w.Host.WriteFile(t.Context(), dir+"/.unfinished.hactl-new", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := w.renew(RenewInput{}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Host.Stat(t.Context(), dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is left: %v", dir, err)
		}
	})
}

// Without an answer of the cluster, the old certificates say how the new ones are.
func TestRenewOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		before := w.leaves()
		w.Up.Store(false)
		w.ahead = 400 * 24 * time.Hour
		r, err := w.renew(RenewInput{})
		if err != nil {
			t.Fatal(err)
		}
		now, old := w.leaves()["apiserver"], before["apiserver"]
		if certs.AlgorithmOf(now.PublicKey) != certs.ECDSAP256 || !slices.Equal(now.DNSNames, old.DNSNames) {
			t.Errorf("%s, %v, %q", r.Settings, now.PublicKeyAlgorithm, now.DNSNames)
		}
		if want := "1 of 3 control planes renewed; etcd waits for 1 more"; !strings.HasPrefix(r.Waiting, want) {
			t.Errorf("it waits for %q, want %q", r.Waiting, want)
		}
	})
}

// With the key of one CA elsewhere, this node renews what the others sign, and names the rest.
func TestRenewExternalCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		if err := w.Host.Remove(t.Context(), "/etc/kubernetes/pki/ca.key"); err != nil {
			t.Fatal(err)
		}
		before := w.leaves()
		time.Sleep(time.Minute)
		r, err := w.renew(RenewInput{})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		own := []string{"front-proxy-client", "etcd/server", "etcd/peer", "etcd/healthcheck-client", "apiserver-etcd-client"}
		for name, now := range w.leaves() {
			if now.Equal(before[name]) == slices.Contains(own, name) {
				t.Errorf("%s: renewed is %t", name, !now.Equal(before[name]))
			}
		}
		var text strings.Builder
		if err := r.Text(&text); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"because an external CA signs them: apiserver, apiserver-kubelet-client, ", "hactl certs renew all --csr-dir DIR"} {
			if !strings.Contains(text.String(), want) {
				t.Errorf("the result does not say %q:\n%s", want, text.String())
			}
		}
		r, err = w.renew(RenewInput{Requests: "/root/requests"})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if list := strings.Join(r.Requests, " "); !strings.Contains(list, "apiserver.csr") || strings.Contains(list, "front-proxy-client.csr") {
			t.Errorf("requests for the external CA: %s", list)
		}
	})
}

// Certificates that were made while the clock was ahead are renewed if another control plane
// has the same time as this node.
func TestRenewFromTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		w.ahead = 300 * 24 * time.Hour
		if _, err := w.renew(RenewInput{}); err != nil {
			t.Fatal(app.Explain(err))
		}
		w.ahead = 0
		var fault *faults.Fault
		if _, err := w.renew(RenewInput{}); !errors.As(err, &fault) ||
			!strings.Contains(strings.Join(fault.Fixes.Texts(), " "), "hactl certs restore") {
			t.Errorf("no other machine confirms the time: %v", err)
		}
		w.OtherServer()
		if _, err := w.renew(RenewInput{Past: 0.7}); err != nil {
			t.Fatal(app.Explain(err))
		}
		for name, c := range w.leaves() {
			if c.NotBefore.After(w.Now()) {
				t.Errorf("%s is not valid yet", name)
			}
		}
	})
}

func TestRenewRefused(t *testing.T) {
	cases := map[string]struct {
		reason string
		change func(*renewWorld)
		in     RenewInput
		text   string
	}{
		"CAExpired": {"its signatures would not be valid", func(w *renewWorld) { w.ahead = 11 * 365 * 24 * time.Hour }, RenewInput{}, "certs renew ca"},
		"ClockAhead": {"new certificates would not be valid on the other nodes, nor here once the clock is right", func(w *renewWorld) {
			w.ahead = 300 * 24 * time.Hour
			w.OtherServer()
		}, RenewInput{}, "set the clock"},
		"ClockBehind": {"new certificates would have expired", func(w *renewWorld) { w.ahead = -24 * time.Hour }, RenewInput{}, "date -u"},
		"OtherCluster": {"the CA was exchanged", func(w *renewWorld) {
			key, _ := certs.NewKey(certs.ECDSAP256)
			ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: "kubernetes"}, key, w.Now())
			if err != nil {
				w.T.Fatal(err)
			}
			data, _ := certs.EncodeKey(key)
			w.File("/etc/kubernetes/pki/ca.crt", string(certs.EncodeCert(ca.Cert)), 0o644)
			w.File("/etc/kubernetes/pki/ca.key", string(data), 0o600)
		}, RenewInput{}, "another cluster"},
		"ExternalCA": {"this node cannot sign", func(w *renewWorld) {
			_ = w.Host.Remove(w.T.Context(), "/etc/kubernetes/pki/ca.key")
		}, RenewInput{Items: []string{"apiserver"}}, "--csr-dir"},
		"ExternalCAs": {"nor anything else", func(w *renewWorld) {
			for _, name := range []string{"ca", "front-proxy-ca", "etcd/ca"} {
				_ = w.Host.Remove(w.T.Context(), "/etc/kubernetes/pki/"+name+".key")
			}
		}, RenewInput{}, "front-proxy-client"},
		"NotSigned": {"the external CA has not signed", func(*renewWorld) {}, RenewInput{From: "/root/requests"}, "--csr-dir"},
		"Missing": {"the node does not have it", func(w *renewWorld) {
			_ = w.Host.Remove(w.T.Context(), "/etc/kubernetes/super-admin.conf")
		}, RenewInput{Items: []string{"super-admin.conf"}}, "does not exist"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newRenewWorld(t)
				c.change(w)
				before := w.Snapshot()
				_, err := w.renew(c.in)
				var fault *faults.Fault
				if !errors.As(err, &fault) || !strings.Contains(err.Error()+strings.Join(fault.Fixes.Texts(), " "), c.text) {
					t.Fatalf("%s: got %v", c.reason, err)
				}
				for file, now := range w.Snapshot() {
					if before[file] != now {
						t.Errorf("%s was changed", file)
					}
				}
			})
		})
	}
}
