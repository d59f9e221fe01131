//go:build linux && e2e && soak

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/e2e/nodes"
)

func onEach(t *testing.T, list []*nodes.Node, script string, packages ...string) {
	t.Helper()
	each(t, list, func(n *nodes.Node) (err error) {
		if len(packages) > 0 {
			err = n.InstallPackages(t.Context(), packages...)
		}
		if err == nil {
			_, err = n.Run(t.Context(), "sh", "-ec", script)
		}
		return err
	})
	if t.Failed() {
		t.FailNow()
	}
}

func etcdClient(t testing.TB, lab *nodes.Lab, cp *nodes.Node) *clientv3.Client {
	t.Helper()
	read := func(name string) []byte {
		data, err := cp.ReadFile(t.Context(), "/etc/kubernetes/pki/etcd/"+name)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	pair, err := tls.X509KeyPair(read("healthcheck-client.crt"), read("healthcheck-client.key"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(read("ca.crt"))
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"https://" + cp.Address().String() + ":2379"}, TLS: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}},
		Logger:      zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return lab.Dial(ctx, "tcp", address) })},
	})
	if err != nil {
		t.Fatal(err)
	}
	return client
}
