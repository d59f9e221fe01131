package app_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"google.golang.org/grpc/test/bufconn"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/util/keyutil"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/testing/porttest"
	"github.com/hactl/hactl/phases/datastore/migration"
)

// The released names of files. The tests spell them out, because hactl's constants could change.
const (
	keyFile        = pki + "hactl-encryption.yaml"
	historyFile    = pki + "hactl-encryption-history.yaml"
	serverManifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
	kubeletClient  = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	plain          = "none"
)

// dialTCP connects to a server of a host over TLS in memory. The endpoint leads to cp-1.
func (c *releasedCluster) dialTCP(ctx context.Context, _, address string) (net.Conn, error) {
	if address == apptest.BalancerAt || address == "lb.example.com:6443" {
		address = c.cp1.address + ":6443"
	}
	name, port, _ := net.SplitHostPort(address)
	h := c.host(name)
	if h == nil {
		return nil, apptest.RefusedDial()
	}
	settings, err := h.tlsSettings(port)
	if err != nil {
		return nil, err
	}
	listener := bufconn.Listen(64 << 10)
	defer listener.Close()
	go func() {
		if raw, err := listener.Accept(); err == nil {
			defer raw.Close()
			h.answer(tls.Server(raw, settings), port)
		}
	}()
	return listener.DialContext(ctx)
}

func (h *releasedHost) tlsSettings(port string) (*tls.Config, error) {
	s := &tls.Config{ClientAuth: tls.RequestClientCert}
	cert, key := h.file(pki+"apiserver.crt"), h.file(pki+"apiserver.key")
	switch port {
	case "10250": // a real kubelet signs this certificate itself
		cert, key = h.file(kubeletClient), h.file(kubeletClient)
	case "2379", "2380":
		base := map[string]string{"2379": "etcd/server", "2380": "etcd/peer"}[port]
		cert, key = h.file(pki+base+".crt"), h.file(pki+base+".key")
		s.ClientAuth, s.ClientCAs = tls.RequireAndVerifyClientCert, pool(h.seenBy("etcd", pki+"etcd/ca.crt"))
	}
	pair, err := tls.X509KeyPair(cert, key)
	s.Certificates = []tls.Certificate{pair}
	return s, err
}

func (h *releasedHost) answer(conn *tls.Conn, port string) {
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	status, body, ca := http.StatusUnauthorized, "ok", h.file(pki+"ca.crt")
	switch {
	case port == "10250":
		ca = h.seenBy("kubelet", pki+"ca.crt")
	case r.Header.Get("X-Remote-User") != "":
		ca = h.file(pki + "front-proxy-ca.crt")
	case r.Method == http.MethodPost:
		body = fmt.Sprintf(`{"status":{"token":%q}}`, h.issueToken())
	}
	token, hasToken := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if hasToken && h.acceptsToken(token) || trusts(ca, conn.ConnectionState().PeerCertificates) || r.URL.Path == "/readyz" {
		status = http.StatusOK
	}
	response := http.Response{
		StatusCode: status, ProtoMajor: 1, Header: http.Header{"Date": {time.Now().UTC().Format(http.TimeFormat)}},
		ContentLength: int64(len(body)), Body: io.NopCloser(strings.NewReader(body)),
	}
	_ = response.Write(conn) // the client may have left
}

func pool(bundle []byte) *x509.CertPool {
	p := x509.NewCertPool()
	p.AppendCertsFromPEM(bundle)
	return p
}

func trusts(bundle []byte, chain []*x509.Certificate) bool {
	if len(chain) == 0 {
		return false
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: pool(bundle), Intermediates: pool(certs.EncodeCert(chain...)), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err == nil
}

func (h *releasedHost) issueToken() (token string) {
	key, err := certs.ParseKey(h.seenBy("kube-apiserver", pki+"sa.key"))
	if err == nil {
		token, err = jwt.New(jwt.SigningMethodES256).SignedString(key)
	}
	if err != nil {
		h.T.Error(err)
	}
	return token
}

func (h *releasedHost) acceptsToken(token string) bool {
	keys, _ := keyutil.ParsePublicKeysPEM(h.seenBy("kube-apiserver", pki+"sa.pub"))
	for _, key := range keys {
		if _, err := jwt.Parse(token, func(*jwt.Token) (any, error) { return key, nil }); err == nil {
			return true
		}
	}
	return false
}

// serveAPI adds what the API in memory lacks: lists of extensions and of Secrets by type, and the
// signer of requests.
func (c *releasedCluster) serveAPI() {
	for _, list := range []string{
		"apiregistration.k8s.io/v1/apiservices", "apiextensions.k8s.io/v1/customresourcedefinitions",
		"admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", "admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
	} {
		c.api.HandleRaw("/apis/"+list, func() ([]byte, error) { return []byte(`{"items":[]}`), nil })
	}
	c.api.HandleRaw("/api/v1/secrets", func() ([]byte, error) {
		var list corev1.SecretList
		if err := c.api.List(context.Background(), &list, "", ""); err != nil {
			return nil, err
		}
		list.Items = slices.DeleteFunc(list.Items, func(s corev1.Secret) bool { return s.Type != corev1.SecretTypeBootstrapToken })
		return json.Marshal(list)
	})
	c.api.Intercept(func(verb kube.Verb, obj runtime.Object) error {
		if r, ok := obj.(*certificatesv1.CertificateSigningRequest); ok && verb == kubetest.Get {
			return c.sign(r)
		}
		return nil
	})
}

func (c *releasedCluster) sign(r *certificatesv1.CertificateSigningRequest) error {
	if err := c.api.Overlay.Get(context.Background(), r); err != nil {
		return err
	}
	request, requestErr := certs.ParseRequest(r.Spec.Request)
	ca, err := tls.X509KeyPair(c.cp1.file(pki+"ca.crt"), c.cp1.file(pki+"ca.key"))
	if err := errors.Join(requestErr, err); err != nil {
		return err
	}
	template := &x509.Certificate{Subject: request.Subject, NotBefore: time.Now().Add(-24 * time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, request.PublicKey, ca.PrivateKey)
	r.Status.Certificate = certs.EncodeCert(&x509.Certificate{Raw: der})
	return errors.Join(err, c.api.Set(r))
}

// keysIn returns the keys of an EncryptionConfiguration as "NAME SECRET", or plain. The first one writes.
func keysIn(data []byte) (keys []string) {
	var file struct {
		Resources []struct {
			Providers []struct {
				Identity  *struct{}
				Secretbox struct {
					Keys []struct{ Name, Secret string }
				}
			}
		}
	}
	if yaml.Unmarshal(data, &file) != nil || len(file.Resources) == 0 {
		return nil
	}
	for _, p := range file.Resources[0].Providers {
		if p.Identity != nil {
			keys = append(keys, plain)
		}
		for _, k := range p.Secretbox.Keys {
			keys = append(keys, k.Name+" "+k.Secret)
		}
	}
	return keys
}

// runningKeys returns the keys with which the API server has started.
func (h *releasedHost) runningKeys() []string {
	if !strings.Contains(string(h.seenBy("kube-apiserver", serverManifest)), "--encryption-provider-config="+keyFile) {
		return []string{plain}
	}
	return keysIn(h.seenBy("kube-apiserver", keyFile))
}

func (c *releasedCluster) secretKeys() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.stored)
}

// apiServer is the API through one control plane, which reads and writes Secrets with its keys.
type apiServer struct {
	kube.API
	h *releasedHost
}

func (s apiServer) Get(ctx context.Context, obj kube.Object) error {
	key, stored := s.h.c.secretKeys()[obj.GetNamespace()+"/"+obj.GetName()]
	if _, secret := obj.(*corev1.Secret); secret && stored && !slices.Contains(s.h.runningKeys(), key) {
		return apierrors.NewInternalError(errors.New("no matching key"))
	}
	return s.API.Get(ctx, obj)
}

func (s apiServer) Raw(ctx context.Context, path string) ([]byte, error) {
	if path != "/version" {
		return s.API.Raw(ctx, path)
	}
	var pod corev1.Pod
	if err := yaml.Unmarshal(s.h.seenBy("kube-apiserver", serverManifest), &pod); err != nil {
		return nil, err
	}
	_, tag, _ := strings.Cut(pod.Spec.Containers[0].Image, ":")
	return fmt.Appendf(nil, `{"gitVersion":%q}`, tag), nil
}

func (s apiServer) Put(ctx context.Context, obj kube.Object) error {
	return s.note(obj, s.h.runningKeys()[0], s.API.Put(ctx, obj))
}

func (s apiServer) Create(ctx context.Context, obj kube.Object) error {
	return s.note(obj, s.h.runningKeys()[0], s.API.Create(ctx, obj))
}

func (s apiServer) Update(ctx context.Context, obj kube.Object) error {
	return s.note(obj, s.h.runningKeys()[0], s.API.Update(ctx, obj))
}

func (s apiServer) Delete(ctx context.Context, obj kube.Object) error {
	return s.note(obj, "", s.API.Delete(ctx, obj))
}

// note records the key of a Secret that was written; "" is for one that was deleted.
func (s apiServer) note(obj kube.Object, key string, err error) error {
	if _, secret := obj.(*corev1.Secret); secret && err == nil {
		c, name := s.h.c, obj.GetNamespace()+"/"+obj.GetName()
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.stored[name] = key; key == "" {
			delete(c.stored, name)
		}
	}
	return err
}

// dialDatastore fills the real etcd with the Secrets' prefixes, and connects to it. The simulated
// clock stands still until the caller hangs up.
func (c *releasedCluster) dialDatastore(ctx context.Context, _ host.Files, _ etcd.Credentials, _ []string) (migration.Store, func() error, error) {
	const dir = "/registry/secrets/"
	client, err := etcd.Dial(etcd.Config{Endpoints: []string{c.datastore}})
	if err != nil {
		return migration.Store{}, nil, err
	}
	_, err = client.Keys().Delete(ctx, dir, clientv3.WithPrefix())
	for secret, key := range c.secretKeys() {
		value := "k8s\x00data"
		if name, _, _ := strings.Cut(key, " "); key != plain {
			value = "k8s:enc:secretbox:v1:" + name + ":data"
		}
		if err == nil {
			_, err = client.Keys().Put(ctx, dir+secret, value)
		}
	}
	if err != nil {
		return migration.Store{}, nil, errors.Join(err, client.Close())
	}
	return migration.Store{Client: client}, client.Close, nil
}

// startDatastore returns the URL of an etcd on loopback. It must be called outside a bubble.
func startDatastore(t *testing.T) string {
	c := embed.NewConfig()
	c.Dir, c.UnsafeNoFsync, c.TickMs, c.ZapLoggerBuilder = t.TempDir(), true, 10, embed.NewZapLoggerBuilder(zap.NewNop())
	c.ListenClientUrls = []url.URL{{Scheme: "http", Host: porttest.Unused()}}
	c.ListenPeerUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.AdvertiseClientUrls = c.ListenClientUrls
	c.AdvertisePeerUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:1"}} // a single member dials no peer
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	e, err := embed.StartEtcd(c)
	succeed(t, err)
	t.Cleanup(e.Close)
	<-e.Server.ReadyNotify()
	return c.AdvertiseClientUrls[0].String()
}
