package token

import (
	"bytes"
	std "cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/token"
)

const secondToken = config.Secret("second.0123456789abcdef")

// tokenInput asks for one token with defaults.
func tokenInput(value config.Secret, join JoinKind) Input {
	t := config.Token{Value: value, TTL: time.Hour}
	t.Default()
	return Input{Access: apptest.Access(), Tokens: []config.Token{t}, Join: join}
}

// createTokens runs Create and returns what was told as text.
func createTokens(ctx context.Context, w *apptest.World, in Input) (*token.Created, string, error) {
	var told strings.Builder
	r, err := Create(ctx, &app.App{Ports: w.Ports()}, in, func(e workflow.Event) { fmt.Fprintf(&told, "%+v\n", e) })
	return r, told.String(), err
}

func TestCreateToken(t *testing.T) {
	cases := map[string]struct {
		reason  string
		join    JoinKind
		key     config.Secret
		command string // "TOKEN" and "HASH" stand for themselves
		warns   bool
	}{
		"Token":        {"the token alone", NoJoin, "", "", false},
		"Worker":       {"from cluster-info", WorkerJoin, "", "hactl join lb.example.com:6443 --token TOKEN --discovery-token-ca-cert-hash HASH", false},
		"ControlPlane": {"with the key of init", ControlPlaneJoin, apptest.KnownKey, "hactl join lb.example.com:6443 --token TOKEN --discovery-token-ca-cert-hash HASH --control-plane --certificate-key " + apptest.KnownKey, false},
		"OtherKey":     {"the key opens nothing", ControlPlaneJoin, "00" + config.Secret(apptest.KnownKey[2:]), "hactl join lb.example.com:6443 --token TOKEN --discovery-token-ca-cert-hash HASH --control-plane --certificate-key 00" + apptest.KnownKey[2:], true},
		"Uploaded":     {"with a new key", UploadedJoin, "", "hactl join lb.example.com:6443 --token TOKEN --discovery-token-ca-cert-hash HASH --control-plane --certificate-key KEY", false},
		"UploadedKey":  {"with the user's key", UploadedJoin, apptest.KnownKey, "hactl join lb.example.com:6443 --token TOKEN --discovery-token-ca-cert-hash HASH --control-plane --certificate-key " + apptest.KnownKey, false},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
				in := tokenInput(secondToken, c.join)
				in.CertificateKey = c.key
				r, told, err := createTokens(t.Context(), w, in)
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				_, hash, _ := strings.Cut(r.JoinCommand, "ca-cert-hash ")
				hash, _, _ = strings.Cut(hash, " ")
				want := strings.NewReplacer("TOKEN", secondToken.Reveal(), "HASH", hash, "KEY", r.CertificateKey).Replace(c.command)
				if r.Token != secondToken.Reveal() || r.JoinCommand != want || c.join != NoJoin && len(hash) != len("sha256:")+64 {
					t.Errorf("%s: got %s, %s\nwant %s", c.reason, r.Token, r.JoinCommand, want)
				}
				if c.join == UploadedJoin && (len(r.CertificateKey) != 64 || r.CertificatesExpire.Sub(w.Now()) < 90*time.Minute) {
					t.Errorf("%s: key %q until %v", c.reason, r.CertificateKey, r.CertificatesExpire)
				}
				if strings.Contains(told, "warning") != c.warns || strings.Contains(told, secondToken.Reveal()) || strings.Contains(told, apptest.KnownKey) {
					t.Errorf("%s: told\n%s", c.reason, told)
				}
				var text bytes.Buffer
				if err := r.Text(&text); err != nil || text.String() != std.Or(want, r.Token)+"\n" {
					t.Errorf("%s: text %q, %v", c.reason, text.String(), err)
				}
				live := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "bootstrap-token-second"}}
				if err := w.API.Get(t.Context(), live); err != nil {
					t.Errorf("%s: %v", c.reason, err)
				}
			})
		})
	}
}

// A control plane needs more files if the data is on a database server.
func TestCreateTokenDatastore(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		const own = `apiVersion: hactl.io/v1alpha1
kind: HighAvailability
datastore: {type: postgres, endpoint: db.example.com, user: hactl, passwordFile: /etc/password}
`
		err := w.Host.WriteFile(t.Context(), "/etc/password", []byte("secret"), 0o600)
		if err == nil {
			err = w.API.Create(t.Context(), &corev1.ConfigMap{
				ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-config"}, Data: map[string]string{"HighAvailability": own},
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := createTokens(t.Context(), w, tokenInput(secondToken, UploadedJoin)); err != nil {
			t.Fatal(app.Explain(err))
		}
		uploaded := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-certs"}}
		if err := w.API.Get(t.Context(), uploaded); err != nil || len(uploaded.Data["datastore-password"]) == 0 {
			t.Errorf("the password of the database is missing: %v", err)
		}
	})
}

func TestCreateTokenRefuses(t *testing.T) {
	cases := map[string]struct {
		reason string
		in     Input
		change func(*testing.T, *apptest.World)
		code   faults.Code
	}{
		"Shape":  {"the API server would ignore it", tokenInput("Abcdef.0123456789abcdef", NoJoin), nil, faults.CodeUsage},
		"Public": {"tutorials have it", tokenInput(config.KubeadmExampleToken, NoJoin), nil, faults.CodePreflight},
		"Taken":  {"it is there", tokenInput(apptest.KnownToken, NoJoin), nil, faults.CodeFailed},
		"Usages": {"a node could not verify the cluster", Input{Access: apptest.Access(), Tokens: []config.Token{{Usages: []string{"authentication"}}}, Join: WorkerJoin}, nil, faults.CodeUsage},
		"NoInfo": {"a node would find no cluster", tokenInput("", WorkerJoin), func(t *testing.T, w *apptest.World) {
			w.Without(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: "cluster-info"}})
		}, faults.CodeFailed},
		"NoConfig": {"the endpoint is not known", tokenInput("", UploadedJoin), func(t *testing.T, w *apptest.World) {
			w.Without(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"}})
		}, faults.CodeFailed},
		"NoEndpoint": {"there is one control plane for ever", tokenInput("", UploadedJoin), func(t *testing.T, w *apptest.World) {
			if err := w.API.Set(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"},
				Data: map[string]string{"ClusterConfiguration": "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"}}); err != nil {
				t.Fatal(err)
			}
		}, faults.CodeUsage},
		"BadKey": {"it opens nothing, ever", Input{Access: apptest.Access(), Tokens: tokenInput("", NoJoin).Tokens, Join: ControlPlaneJoin, CertificateKey: "00"}, nil, faults.CodeUsage},
		"NotHere": {"a worker has no certificates", tokenInput("", UploadedJoin), func(t *testing.T, w *apptest.World) {
			w.Gone("/etc/kubernetes/pki/ca.crt")
		}, faults.CodeFailed},
		"OtherCluster": {"its keys would go to another cluster", tokenInput("", UploadedJoin), func(t *testing.T, w *apptest.World) {
			other := apptest.NewAuthority(t, w.Now(), "kubernetes")
			w.File("/etc/kubernetes/pki/ca.crt", other.PEM, 0o644)
		}, faults.CodeUnsafe},
		"ExternalCA": {"there is no key to upload", tokenInput("", UploadedJoin), func(t *testing.T, w *apptest.World) {
			w.Gone("/etc/kubernetes/pki/ca.key")
		}, faults.CodeUsage},
		"Forbidden": {"the user is no administrator", tokenInput("", NoJoin), func(_ *testing.T, w *apptest.World) {
			w.API.Intercept(func(kube.Verb, runtime.Object) error {
				return apierrors.NewForbidden(schema.GroupResource{Resource: "secrets"}, "x", errors.New("no"))
			})
		}, faults.CodeFailed},
		"Down": {"nobody answers", tokenInput("", NoJoin), func(_ *testing.T, w *apptest.World) {
			w.API.HandleRaw("/readyz", func() ([]byte, error) { return nil, syscall.ECONNREFUSED })
		}, faults.CodeTimeout},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
				if c.change != nil {
					c.change(t, w)
				}
				changes := w.Changes.Load()
				r, _, err := createTokens(t.Context(), w, c.in)
				if err == nil {
					t.Fatalf("%s: got %+v", c.reason, r)
				}
				if x := app.Explain(err); x.Code != c.code || len(x.Fix) == 0 && name != "Shape" {
					t.Errorf("%s: %v\ncode %d, want %d", c.reason, x, x.Code, c.code)
				}
				if strings.Contains(app.Explain(err).String(), apptest.KnownToken) {
					t.Errorf("%s: the error shows the token", c.reason)
				}
				if n := w.Changes.Load() - changes; n > 0 {
					t.Errorf("%s: %d changes before it was refused", c.reason, n)
				}
			})
		})
	}
}

// A command waits while a load balancer has no API server, and not for what cannot change.
func TestCreateTokenOutage(t *testing.T) {
	generic := func(code int) error {
		return apierrors.NewGenericServerResponse(code, "GET", schema.GroupResource{}, "", "", 0, true)
	}
	cases := map[string]struct {
		reason string
		err    error
		waits  bool
		words  string // of the error, if it does not wait
	}{
		"Refused":    {"it reloads", syscall.ECONNREFUSED, true, ""},
		"NoServer":   {"it answers itself", generic(http.StatusServiceUnavailable), true, ""},
		"Name":       {"the address is wrong", &net.DNSError{Name: "lb.invalid", IsNotFound: true}, false, "getent hosts lb.invalid"},
		"Proxy":      {"the environment is wrong", &net.OpError{Op: "proxyconnect", Err: syscall.ECONNREFUSED}, false, "NO_PROXY"},
		"Proxied":    {"a proxy refuses the request", &url.Error{Op: "Get", URL: "https://10.0.0.11:6443/readyz", Err: errors.New("Forbidden")}, false, "NO_PROXY"},
		"User":       {"sudo was forgotten", &fs.PathError{Op: "open", Path: "/etc/kubernetes/admin.conf", Err: fs.ErrPermission}, false, "as root"},
		"Untrusted":  {"it is another cluster", &tls.CertificateVerificationError{Err: errors.New("unknown authority")}, false, "belongs to this cluster"},
		"Credential": {"the certificate has expired", apierrors.NewUnauthorized("expired"), false, "hactl certs renew admin.conf"},
		"Expired":    {"the server's certificate has expired", &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}, false, "hactl certs renew all"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
				began := time.Now()
				w.API.HandleRaw("/readyz", func() ([]byte, error) {
					if time.Since(began) < 20*time.Second {
						return nil, c.err
					}
					return []byte("ok"), nil
				})
				_, told, err := createTokens(t.Context(), w, tokenInput(secondToken, WorkerJoin))
				if c.waits {
					if err != nil || !strings.Contains(told, "waiting until an API server answers: ") {
						t.Errorf("%s: %v, told\n%s", c.reason, err, told)
					}
					return
				}
				if err == nil || time.Since(began) > 0 || !strings.Contains(app.Explain(err).String(), c.words) {
					t.Errorf("%s: after %s: %v", c.reason, time.Since(began), err)
				}
			})
		})
	}
}

func TestCreateTokenDryRun(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		in := tokenInput(secondToken, UploadedJoin)
		in.DryRun = true
		before := w.Snapshot()
		r, _, err := createTokens(t.Context(), w, in)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
			t.Errorf("the dry run changes something: -before +after\n%s", diff)
		}
		var text bytes.Buffer
		if err := r.Text(&text); err != nil || !strings.Contains(text.String(), "Secret kube-system/bootstrap-token-second") ||
			!strings.Contains(text.String(), "Secret kube-system/kubeadm-certs") || strings.Contains(text.String(), secondToken.Reveal()) {
			t.Errorf("text:\n%s%v", text.String(), err)
		}
	})
}

func TestDeleteTokens(t *testing.T) {
	cases := map[string]struct {
		reason  string
		typed   []config.Secret
		dryRun  bool
		want    token.Deleted
		code    faults.Code // 0: none
		deleted bool
	}{
		"ID":     {"it is enough", []config.Secret{"abcdef"}, false, token.Deleted{Deleted: []string{"abcdef"}, NotFound: []string{}}, 0, true},
		"Token":  {"it stands for its ID", []config.Secret{apptest.KnownToken, "abcdef"}, false, token.Deleted{Deleted: []string{"abcdef"}, NotFound: []string{}}, 0, true},
		"Some":   {"the others are deleted", []config.Secret{"zzzzzz", "abcdef"}, false, token.Deleted{Deleted: []string{"abcdef"}, NotFound: []string{"zzzzzz"}}, faults.CodeFailed, true},
		"None":   {"there is none", []config.Secret{"zzzzzz"}, false, token.Deleted{Deleted: []string{}, NotFound: []string{"zzzzzz"}}, faults.CodeFailed, false},
		"Typo":   {"nothing is done by half", []config.Secret{"abcdef", "typo"}, false, token.Deleted{}, faults.CodeUsage, false},
		"DryRun": {"it stays", []config.Secret{"abcdef"}, true, token.Deleted{Deleted: []string{"abcdef"}, NotFound: []string{}}, 0, false},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
				a := apptest.Access()
				a.DryRun = c.dryRun
				got, err := Delete(t.Context(), &app.App{Ports: w.Ports()}, a, c.typed, func(workflow.Event) {})
				if (err != nil) != (c.code != 0) || err != nil && app.Explain(err).Code != c.code {
					t.Errorf("%s: %v", c.reason, err)
				}
				if got == nil {
					got = &token.Deleted{}
				}
				if (got.DryRun != nil) != c.dryRun {
					t.Errorf("%s: report %v", c.reason, got.DryRun)
				}
				got.DryRun = nil
				if diff := cmp.Diff(c.want, *got); diff != "" {
					t.Errorf("%s: -want +got\n%s", c.reason, diff)
				}
				live := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "bootstrap-token-abcdef"}}
				if err := w.API.Get(t.Context(), live); apierrors.IsNotFound(err) != c.deleted {
					t.Errorf("%s: %v", c.reason, err)
				}
			})
		})
	}
}

func TestListTokens(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		in := tokenInput(secondToken, NoJoin)
		in.Tokens[0].TTL, in.Tokens[0].Description = 0, "never ends"
		in.Tokens = append(in.Tokens, config.Token{Value: "third3.0123456789abcdef", Usages: []string{"signing"}, Expires: w.Now().Add(-time.Minute)})
		if _, _, err := createTokens(t.Context(), w, in); err != nil {
			t.Fatal(app.Explain(err))
		}
		if err := w.API.Set(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "bootstrap-token-broken"}, Type: "bootstrap.kubernetes.io/token"}); err != nil {
			t.Fatal(err)
		}
		var warnings []string
		l, err := List(t.Context(), &app.App{Ports: w.Ports()}, apptest.Access(), func(e workflow.Event) { warnings = append(warnings, e.Reason) })
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if len(warnings) != 1 || !strings.Contains(warnings[0], "bootstrap-token-broken") {
			t.Errorf("warnings: %q", warnings)
		}
		var text bytes.Buffer
		if err := l.Text(&text); err != nil {
			t.Fatal(err)
		}
		// The Secret that ends the uploaded certificates has a random name.
		var kept []string
		for line := range strings.Lines(text.String()) {
			if !strings.Contains(line, "Proxy for managing TTL") {
				kept = append(kept, line)
			}
		}
		hide := strings.NewReplacer(".0123456789abcdef", ".****************", apptest.KnownToken, "abcdef.****************")
		goldentest.Check(t, "token-list.txt", hide.Replace(strings.Join(kept, "")))
	})
	var text bytes.Buffer
	if err := (&token.Listed{}).Text(&text); err != nil || text.Len() > 0 {
		t.Errorf("no tokens: %q, %v", text.String(), err)
	}
}
