package kube

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	certutil "k8s.io/client-go/util/cert"
)

// pairFile is a kubelet's file with its certificate and key, and a server that asks for them.
type pairFile struct {
	t           *testing.T
	path        string
	whole, torn []byte
	server      *httptest.Server
	requests    atomic.Int32
}

func newPairFile(t *testing.T) *pairFile {
	oldCert, _, oldErr := certutil.GenerateSelfSignedCertKey("old", nil, nil)
	cert, key, err := certutil.GenerateSelfSignedCertKey("new", nil, nil)
	if err := errors.Join(oldErr, err); err != nil {
		t.Fatal(err)
	}
	f := &pairFile{
		t: t, path: filepath.Join(t.TempDir(), "kubelet-client-current.pem"),
		whole: slices.Concat(cert, key), torn: slices.Concat(oldCert, key),
	}
	f.server = httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { f.requests.Add(1) }))
	f.server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	f.server.Config.ErrorLog = log.New(io.Discard, "", 0)
	f.server.StartTLS()
	t.Cleanup(f.server.Close)
	return f
}

func (f *pairFile) write(data []byte) {
	if err := errors.Join(os.WriteFile(f.path+".new", data, 0o600), os.Rename(f.path+".new", f.path)); err != nil {
		f.t.Error(err)
	}
}

// config loads a kubeconfig that names the file, as FromKubeconfig does.
func (f *pairFile) config(context.Context) (*rest.Config, error) {
	config, err := clientcmd.NewDefaultClientConfig(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"a": {Server: f.server.URL, InsecureSkipTLSVerify: true}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"a": {ClientCertificate: f.path, ClientKey: f.path}},
		Contexts:       map[string]*clientcmdapi.Context{"a": {Cluster: "a", AuthInfo: "a"}},
		CurrentContext: "a",
	}, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return nil, &UnusableError{Path: "kubelet.conf", Err: err}
	}
	return config, nil
}

func (f *pairFile) wantOneDelete(c *Client) {
	f.t.Helper()
	if err := c.Delete(f.t.Context(), node("a")); err != nil || f.requests.Load() != 1 {
		f.t.Errorf("want one request that succeeds, got %d and %v", f.requests.Load(), err)
	}
}

func TestCertificateReplacedBetweenReads(t *testing.T) {
	t.Parallel()
	f := newPairFile(t)
	f.write(f.torn)
	f.wantOneDelete(NewClient(func(ctx context.Context) (*rest.Config, error) {
		config, err := f.config(ctx)
		if err != nil {
			return nil, err
		}
		// client-go has read the file by the time that it dials.
		config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			f.write(f.whole)
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		return config, nil
	}))
}

func TestCertificateBetweenLinks(t *testing.T) {
	t.Parallel()
	f := newPairFile(t)
	f.wantOneDelete(NewClient(func(ctx context.Context) (*rest.Config, error) {
		defer f.write(f.whole)
		return f.config(ctx)
	}))
}

func TestCertificateWithAnotherKey(t *testing.T) {
	t.Parallel()
	f := newPairFile(t)
	f.write(f.torn)
	err := NewClient(f.config).Delete(t.Context(), node("a"))
	var pair *keyPairError
	if !errors.As(err, &pair) || !strings.Contains(err.Error(), f.path) || Temporary(err) {
		t.Errorf("want a lasting error that names %s, got %v", f.path, err)
	}
}
