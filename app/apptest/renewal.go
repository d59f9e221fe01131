package apptest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
)

// other is the name of the certificate of another node's API server.
const other = "other"

// OtherServer puts another node's API server, whose clock is right, behind the endpoint.
func (w *World) OtherServer() {
	cas, err := certs.ParseCerts(w.MustRead("/etc/kubernetes/pki/ca.crt"))
	if err != nil {
		w.T.Fatal(err)
	}
	key, err := certs.ParseKey(w.MustRead("/etc/kubernetes/pki/ca.key"))
	if err != nil {
		w.T.Fatal(err)
	}
	leaf := certs.Leaf{CommonName: "kube-apiserver", DNSNames: []string{"kubernetes"}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	pair, err := (&certs.Authority{Cert: cas[0], Key: key}).Issue(leaf, key, w.Now())
	if err != nil {
		w.T.Fatal(err)
	}
	w.File("/etc/kubernetes/pki/"+other+".crt", string(certs.EncodeCert(pair.Cert)), 0o644)
	w.File("/etc/kubernetes/pki/"+other+".key", string(w.MustRead("/etc/kubernetes/pki/ca.key")), 0o600)
}

// Renewal is the machine after init with a clock that is ahead. Its servers show the
// certificates on its disk, and its etcd has lost the quorum.
func (w *World) Renewal(ahead time.Duration) *app.App {
	p := w.Ports()
	p.Now = func() time.Time { return w.Now().Add(ahead) }
	p.DialTCP = func(_ context.Context, _, address string) (net.Conn, error) {
		if !w.Up.Load() {
			return nil, RefusedDial()
		}
		bases := map[string]string{"10.0.0.11:6443": "apiserver", "10.0.0.11:2379": "etcd/server", "10.0.0.11:2380": "etcd/peer", "lb.example.com:6443": other}
		base := "/etc/kubernetes/pki/" + bases[address]
		if _, err := w.Host.Stat(w.T.Context(), base+".crt"); err != nil {
			return nil, RefusedDial()
		}
		if _, err := tls.X509KeyPair(w.MustRead(base+".crt"), w.MustRead(base+".key")); err != nil {
			return nil, RefusedDial() // a run was killed between the two files
		}
		return w.ServeAs(bases[address]), nil
	}
	p.EtcdPresence = func(context.Context, host.Files, string, string) ([]etcd.Member, []etcd.Member, error) {
		all := []etcd.Member{{ID: 1, Name: "cp-1"}, {ID: 2, Name: "cp-2"}, {ID: 3, Name: "cp-3"}}
		return all, all[:1], nil
	}
	return &app.App{Ports: p}
}
