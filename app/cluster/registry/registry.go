// Package registry reaches registries and chart repositories from the operator's machine, with the
// CAs and logins of the cluster's file. It contacts none of the hosts, and writes no file.
package registry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"

	"github.com/hactl/hactl/app/cluster/spec"
)

// silenceLimit is how long a server may send nothing.
const silenceLimit = time.Minute

// Client is an http.RoundTripper and an authn.Keychain. It is safe for concurrent use.
type Client struct {
	spec *spec.Spec

	mu         sync.Mutex
	transports map[string]*http.Transport // by CA
}

// New returns the client for the registries of a file.
func New(s *spec.Spec) *Client { return &Client{spec: s, transports: map[string]*http.Transport{}} }

// RoundTrip trusts the machine's CAs, and the file's CA for that one server.
func (c *Client) RoundTrip(r *http.Request) (*http.Response, error) {
	return c.transport(c.spec.Registry(r.URL.Host).CA).RoundTrip(r)
}

func (c *Client) transport(ca string) *http.Transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transports[ca] == nil {
		c.transports[ca] = &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: dial}
	}
	if t := c.transports[ca]; ca != "" && t.TLSClientConfig == nil {
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		roots.AppendCertsFromPEM([]byte(ca))
		t.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	return c.transports[ca]
}

// Resolve returns the file's login for a registry, or else that in ~/.docker/config.json.
func (c *Client) Resolve(r authn.Resource) (authn.Authenticator, error) {
	host := r.RegistryStr()
	if host == name.DefaultRegistry {
		host = "docker.io"
	}
	if user, password, has := strings.Cut(c.spec.Registry(host).Login, ":"); has {
		return &authn.Basic{Username: user, Password: password}, nil
	}
	return authn.DefaultKeychain.Resolve(r)
}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: silenceLimit}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return watchedConn{conn}, nil
}

// watchedConn fails a read after silenceLimit.
type watchedConn struct{ net.Conn }

func (c watchedConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(silenceLimit)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}
