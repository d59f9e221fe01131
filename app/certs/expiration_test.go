package certs

import (
	"context"
	"crypto/x509"
	"net"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/certs/expiry"
)

// issued writes a certificate of the cluster's CA, with its key, to file.
func issued(w *apptest.World, file, ca string, leaf certs.Leaf) {
	w.T.Helper()
	list, err := certs.ParseCerts(w.MustRead("/etc/kubernetes/pki/" + ca + ".crt"))
	if err != nil {
		w.T.Fatal(err)
	}
	key, err := certs.ParseKey(w.MustRead("/etc/kubernetes/pki/" + ca + ".key"))
	if err != nil {
		w.T.Fatal(err)
	}
	pair, err := (&certs.Authority{Cert: list[0], Key: key}).Issue(leaf, key, w.Now())
	if err != nil {
		w.T.Fatal(err)
	}
	w.File(file, string(certs.EncodeCert(pair.Cert)), 0o600)
}

// TestCertsExpiration: what is wrong with a certificate is found, and kubeadm's
// fields are those of kubeadm v1.37.1.
func TestCertsExpiration(t *testing.T) {
	days := func(n int) *time.Duration { d := time.Duration(n) * 24 * time.Hour; return &d }
	server := certs.Leaf{CommonName: "kube-apiserver", Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	for name, c := range map[string]struct {
		reason string
		change func(*apptest.World, *ExpirationInput)
		want   []string // a part of each finding, in order
		ending int
	}{
		"Well":   {"nothing is wrong with new certificates", func(*apptest.World, *ExpirationInput) {}, nil, 0},
		"Soon":   {"the leaves of a year", func(_ *apptest.World, in *ExpirationInput) { in.Within = days(366) }, nil, 13},
		"Later":  {"none ends within a month", func(_ *apptest.World, in *ExpirationInput) { in.Within = days(30) }, nil, 0},
		"Absent": {"the API server does not answer", func(w *apptest.World, _ *ExpirationInput) { w.Up.Store(false) }, nil, 0},
		"Names": {"the configuration wants another name", func(_ *apptest.World, in *ExpirationInput) {
			in.Config = apptest.Input().Config
			in.Config.Cluster.APIServerSANs = []string{"new.example.com"}
		}, []string{"apiserver.crt: the certificate is not valid for new.example.com"}, 0},
		"Old": {"a process keeps the old certificate", func(w *apptest.World, _ *ExpirationInput) {
			w.File("/etc/kubernetes/pki/apiserver.crt", string(w.MustRead("/etc/kubernetes/pki/apiserver-kubelet-client.crt")), 0o644)
		}, []string{"apiserver.crt: the certificate is not valid for", "it serves another certificate than /etc/kubernetes/pki/apiserver.crt"}, 0},
		"Other CA": {"a copy from another cluster", func(w *apptest.World, _ *ExpirationInput) {
			issued(w, "/etc/kubernetes/pki/front-proxy-client.crt", "ca", server)
		}, []string{`front-proxy-client.crt: the common name`}, 0},
		"Broken": {"the others are listed", func(w *apptest.World, _ *ExpirationInput) {
			w.File("/etc/kubernetes/scheduler.conf", "{", 0o600)
		}, []string{"/etc/kubernetes/scheduler.conf cannot be used"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
				issued(w, "/var/lib/kubelet/pki/kubelet-client-current.pem", "ca", certs.Leaf{CommonName: "system:node:cp-1", Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
				// The server has read its file before the change. It is also asked for its loopback certificate.
				early, dials := []net.Conn{w.Serve(), w.Serve()}, atomic.Int32{}
				p := w.Ports()
				p.DialTCP = func(_ context.Context, _, address string) (net.Conn, error) {
					if address != "10.0.0.11:6443" || !w.Up.Load() {
						return nil, apptest.RefusedDial()
					}
					return early[dials.Add(1)-1], nil
				}
				in := ExpirationInput{}
				c.change(w, &in)
				r, err := Expiration(t.Context(), &app.App{Ports: p}, in)
				for _, conn := range early {
					_ = conn.Close()
				}
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				for i, f := range r.Findings {
					if i >= len(c.want) || !strings.Contains(f.What, c.want[i]) || len(f.Fix) == 0 {
						t.Errorf("%s: finding %d: %q, fix %q", c.reason, i, f.What, f.Fix.Texts())
					}
				}
				if len(r.Findings) != len(c.want) || len(r.Ending) != c.ending || (r.Code() == faults.CodeFailed) != (c.ending > 0) {
					t.Errorf("%s: %d findings, want %d; %d end %q, want %d; code %d", c.reason, len(r.Findings), len(c.want), len(r.Ending), r.Ending, c.ending, r.Code())
				}
				listed(t, r)
			})
		})
	}
}

// listed compares the lists with those of kubeadm.
func listed(t *testing.T, r *expiry.Info) {
	t.Helper()
	var names []string
	for _, c := range slices.Concat(r.Certificates, r.Authorities) {
		names = append(names, c.Name)
		if c.Missing != (c.Expires == metav1.Time{}) && !strings.HasSuffix(c.Path, "scheduler.conf") {
			t.Errorf("%+v", c)
		}
	}
	if diff := cmp.Diff([]string{
		"admin.conf", "apiserver", "apiserver-etcd-client", "apiserver-kubelet-client", "controller-manager.conf", "etcd-healthcheck-client",
		"etcd-peer", "etcd-server", "front-proxy-client", "scheduler.conf", "super-admin.conf", "ca", "etcd-ca", "front-proxy-ca",
	}, names); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

// With Within, a certificate that the node needs and lacks fails the check.
func TestExpirationOfMissing(t *testing.T) {
	const dir = "/etc/kubernetes/"
	onlyEtcd := []string{
		"manifests", "admin.conf", "kubelet.conf", "scheduler.conf", "pki/ca.crt", "pki/apiserver.crt", "pki/etcd/healthcheck-client.crt",
		"super-admin.conf", "controller-manager.conf", "../../var/lib/kubelet",
	}
	for name, c := range map[string]struct {
		gone []string
		in   ExpirationInput
		want string // one of the unchecked ones, "" for none
	}{
		"Joined":   {gone: []string{"super-admin.conf"}},
		"Leaf":     {gone: []string{"pki/apiserver.crt"}, want: "apiserver"},
		"Etcd":     {gone: []string{"pki/etcd/peer.crt"}, want: "etcd-peer"},
		"Conf":     {gone: []string{"scheduler.conf"}, want: "scheduler.conf"},
		"WrongDir": {in: ExpirationInput{CertDir: "/typo"}, want: "ca"},
		"Worker": {gone: []string{
			"manifests", "admin.conf", "super-admin.conf", "scheduler.conf", "controller-manager.conf", "pki/etcd", "pki/apiserver.crt",
			"pki/apiserver-etcd-client.crt", "pki/apiserver-kubelet-client.crt", "pki/front-proxy-client.crt", "pki/front-proxy-ca.crt",
		}},
		"EtcdHost":       {gone: onlyEtcd},
		"BrokenEtcdHost": {gone: append(onlyEtcd, "pki/etcd/server.crt"), want: "etcd-server"},
		"NoNode":         {gone: []string{"", "../../var/lib/kubelet"}, want: "apiserver"},
	} {
		t.Run(name, func(t *testing.T) {
			apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
				issued(w, "/var/lib/kubelet/pki/kubelet-client-current.pem", "ca", certs.Leaf{CommonName: "system:node:cp-1", Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
				for _, file := range c.gone {
					if err := w.Host.RemoveAll(t.Context(), path.Join(dir, file)); err != nil {
						t.Fatal(err)
					}
				}
				for _, within := range []*time.Duration{nil, new(time.Hour)} {
					c.in.Local, c.in.Within = true, within
					r, err := Expiration(t.Context(), &app.App{Ports: w.Ports()}, c.in)
					if err != nil {
						t.Fatal(app.Explain(err))
					}
					if fails := within != nil && c.want != ""; (r.Code() != 0) != fails || slices.Contains(r.Unchecked, c.want) != fails {
						t.Errorf("within %v: code %d, unchecked %q", within, r.Code(), r.Unchecked)
					}
				}
			})
		})
	}
}
