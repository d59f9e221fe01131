//go:build linux && e2e && soak

package e2e

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	// privateRegistry is on the laptop.
	privateRegistry = "10.77.0.199:5443"
	sitePassword    = `s3cret:"$&\word`
)

const siteRegistryConfig = `version: 0.1
storage: {filesystem: {rootdirectory: /root}}
http: {addr: "` + privateRegistry + `", tls: {certificate: /root/server.crt, key: /root/server.key}}
auth: {htpasswd: {realm: site, path: /root/htpasswd}}
`

const siteRegistryScript = `cd /root; tar -xf site.tar
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.crt -days 9 -subj /CN=site-ca
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout server.key -out server.crt -days 9 -subj /CN=site \
	-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:${0%:*}
systemd-run --unit registry /root/docker-registry serve /root/registry.yml
timeout 60 sh -c 'until ss -Hltn | grep -q "$0"; do sleep 0.1; done' "$0"
./helm package charts/*
./helm push flannel-*.tgz oci://$0/charts --ca-file ca.crt --username robot --password "$1"`

// startSite is startFleet with the software of build.Software, and with a registry on the laptop that
// has a CA of its own and a login. Their files, ca.crt and login, are beside the cluster's.
func startSite(t *testing.T, o nodes.Options, example string) (*fleetLab, build.Software) {
	t.Helper()
	software, err := build.EnsureSoftware(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	bare, err := build.EnsureBare(t.Context(), build.Options{})
	fatalIf(t, err)
	o.Bare, o.MoreSoftware = true, true
	f := startFleet(t, o, example)

	archive := t.TempDir() + "/site.tar"
	const pack = `tar -cf "$0" -C testdata charts -C "$1" docker -C "${2%/*}" helm -C "${3%/*}" docker-registry -C "$4/charts" flannel-v0.29.0.tgz`
	if out, err := exec.Command("sh", "-c", pack, archive, software.Images, software.Helm, bare.Mirror.Registry, software.Files).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	fatalIf(t, f.laptop.CopyTo(t.Context(), archive, "/root/site.tar", 0o600))
	hash, err := bcrypt.GenerateFromPassword([]byte(sitePassword), bcrypt.MinCost)
	fatalIf(t, err)
	f.put(t, "htpasswd", "robot:"+string(hash)+"\n")
	f.put(t, "login", "robot:"+sitePassword+"\n")
	f.put(t, "registry.yml", siteRegistryConfig)
	must(t, f.laptop, "sh", "-ec", siteRegistryScript, privateRegistry, sitePassword)
	return f, software
}

// startSiteBucket starts a storage with the bucket backup on the laptop, with the registry's certificate.
func (f *fleetLab) startSiteBucket(t *testing.T) {
	t.Helper()
	program, err := build.Storage(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	fatalIf(t, f.laptop.CopyTo(t.Context(), program, "/root/storage", 0o755))
	f.put(t, "s3-credentials", "[default]\naws_access_key_id = backup\naws_secret_access_key = change-me-0123456789\n")
	must(t, f.laptop, "sh", "-ec", `mkdir -p /srv/s3; mount -t tmpfs tmpfs /srv/s3; mkdir -p /srv/s3/data/backup /srv/s3/meta
		systemd-run -E ROOT_ACCESS_KEY=backup -E ROOT_SECRET_KEY=change-me-0123456789 \
			/root/storage /root/server.crt /root/server.key /srv/s3/data /srv/s3/meta`)
}

// siteProxy is a proxy for plain HTTP, as the lab's mirrors speak it. It has the registry's login.
type siteProxy struct {
	address string

	mu    sync.Mutex
	asked map[string]bool // "CLIENT HOST:PORT"
}

func (f *fleetLab) startProxy(t *testing.T) *siteProxy {
	t.Helper()
	p := &siteProxy{address: f.laptop.Address().String() + ":3128", asked: map[string]bool{}}
	var listener net.Listener
	var err error
	fatalIf(t, f.laptop.InNetwork(func() { listener, err = net.Listen("tcp", p.address) }))
	fatalIf(t, err)
	forward := &httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}, Transport: &http.Transport{DialContext: f.Dial}}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte("robot:"+sitePassword)) {
			w.Header().Set("Proxy-Authenticate", "Basic")
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		client, _, _ := strings.Cut(r.RemoteAddr, ":")
		p.mu.Lock()
		p.asked[client+" "+r.Host] = true
		p.mu.Unlock()
		if r.Method == http.MethodConnect {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		forward.ServeHTTP(w, r)
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return p
}

// TestFileTokenServer gives one host, without a cluster, a mirror that takes the login only at its
// token server, as most public registries do. That server is the test's own.
func TestFileTokenServer(t *testing.T) {
	lab := start(t, nodes.Options{Name: "file-token", Bare: true, ControlPlanes: 1})
	n := lab.Node("cp-1")
	address := n.Address().String() + ":5001"
	var listener net.Listener
	var err error
	fatalIf(t, n.InNetwork(func() { listener, err = net.Listen("tcp", address) }))
	fatalIf(t, err)
	images := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "10.77.0.1:5000"})
	images.Transport = &http.Transport{DialContext: lab.Dial}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, password, _ := r.BasicAuth(); {
		case r.URL.Path == "/token" && password == sitePassword:
			io.WriteString(w, `{"token": "granted"}`)
		case r.Header.Get("Authorization") == "Bearer granted":
			images.ServeHTTP(w, r)
		default:
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+address+`/token",service="site"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	})}
	go server.Serve(listener)
	defer server.Close()

	mustHactl(t, n, "node", "prepare", "--role", "worker")
	for _, c := range []struct{ password, want string }{{"wrong", ""}, {sitePassword, "pulled"}} {
		settings := fmt.Sprintf(`registries: [{name: hactl.lab, mirrors: ["http://%s"]}, {name: %[1]q, login: %q}]`, address, "robot:"+c.password)
		fatalIf(t, n.WriteFile(t.Context(), "/root/settings.yaml", []byte(settings), 0o600))
		mustHactl(t, n, "node", "configure", "--config", "/root/settings.yaml")
		prints(t, n, "crictl pull "+build.EchoImage+" >/dev/null && echo pulled", c.want)
	}
}
