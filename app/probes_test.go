package app_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	appcerts "github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
)

// closing in companyCA makes the API server refuse a path, see refuseIfClosing.
const closing = "refuses-probes"

// refuseIfClosing makes the API server refuse a path while companyCA has closing. It calls refused each time.
func (w *pairWorld) refuseIfClosing(path string, refused func()) {
	w.app.Healthy = func(ctx context.Context, url string) error {
		if strings.HasSuffix(url, ":6443"+path) && strings.Contains(string(w.file(companyCA)), closing) {
			refused()
			return staticpods.StatusError(401)
		}
		return w.healthy(ctx, url)
	}
}

func (w *pairWorld) killReloadAtItsProof(path string) {
	ctx, kill := context.WithCancel(w.T.Context())
	defer kill()
	w.refuseIfClosing(path, kill)
	in := node.ReloadInput{Files: []string{companyCA}, From: "/root/new", AllowOutage: true, Limit: time.Minute}
	w.File(in.From+companyCA, closing, 0o644)
	if _, err := node.Reload(ctx, w.app, in, apptest.Silent); err == nil {
		w.T.Fatal("the reload has ended well")
	}
}

func TestReloadThatFailsTheProbesIsRolledBack(t *testing.T) {
	const reload = "hactl node reload " + companyCA + " "
	start := firstMoment(t, func(w *pairWorld) {
		w.must("hactl init")
		w.must(reload + "first")
	})
	for name, c := range map[string]struct {
		path      string
		wasKilled bool
	}{
		"Liveness":   {path: "/livez"},
		"Readiness":  {path: "/readyz"},
		"AfterAKill": {path: "/livez", wasKilled: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newPairWorld(t, "", start)
				if c.wasKilled {
					w.killReloadAtItsProof(c.path)
				}
				w.refuseIfClosing(c.path, func() {})
				failure, _ := w.run(reload + closing)
				if failure == nil || !strings.Contains(failure.String(), "fails its probes") {
					t.Errorf("got %v", failure)
				}
				if content := string(w.file(companyCA)); !strings.Contains(content, "first") {
					t.Errorf("the file has %q", content)
				}
			})
		})
	}
}

// A restart loads a file that someone has edited. It has nothing to take back, and must go on.
func TestRestartWarnsOnceOfRefusedProbes(t *testing.T) {
	start := firstMoment(t, func(w *pairWorld) { w.must("hactl init") })
	renew := func(w *pairWorld, notify func(workflow.Event)) error {
		return only(appcerts.Renew(w.T.Context(), w.app, appcerts.RenewInput{Items: []string{"apiserver-etcd-client"}}, notify))
	}
	for name, run := range map[string]func(*pairWorld, func(workflow.Event)) error{
		"Renew": renew,
		"SetAddress": func(w *pairWorld, notify func(workflow.Event)) error {
			w.address = "10.0.0.31"
			w.wake()
			return only(node.SetAddress(w.T.Context(), w.app, node.AddressInput{To: netip.MustParseAddr(w.address)}, notify))
		},
		"Reload": func(w *pairWorld, notify func(workflow.Event)) error {
			in := node.ReloadInput{Files: []string{companyCA}, From: "/root/new", AllowOutage: true, Limit: time.Minute}
			w.File(in.From+companyCA, closing+" still", 0o644)
			return only(node.Reload(w.T.Context(), w.app, in, notify))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newPairWorld(t, "", start)
				w.File(companyCA, closing, 0o644)
				w.refuseIfClosing("/livez", func() {})
				warnings := 0
				err := run(w, func(e workflow.Event) {
					if e.Kind == workflow.Warning && strings.Contains(e.Reason, "its probes are refused") {
						warnings++
					}
				})
				if err != nil || warnings != 1 {
					t.Errorf("got %v, and %d warnings", err, warnings)
				}
			})
		})
	}
}

func TestRepairKeepsProbesWithAToken(t *testing.T) {
	const manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
	start := firstMoment(t, func(w *pairWorld) {
		prepareNode(w)
		w.must("hactl init")
	})
	synctest.Test(t, func(t *testing.T) {
		w := newPairWorld(t, "", start)
		const probe = "      httpGet:\n"
		const headers = "        httpHeaders: [{name: Authorization, value: Bearer x}]\n"
		edited := strings.ReplaceAll(string(w.file(manifest)), probe, probe+headers)
		w.File(manifest, edited, 0o600)
		w.app.Healthy = func(ctx context.Context, url string) error {
			needsToken := strings.Contains(url, ":6443") && string(w.file(manifest)) == edited
			if needsToken && staticpods.Headers(ctx).Get("Authorization") != "Bearer x" {
				return staticpods.StatusError(401)
			}
			return w.healthy(ctx, url)
		}
		w.pass(10 * time.Minute)
		w.must("hactl node repair")
		if !strings.Contains(string(w.file(manifest)), "Bearer x") {
			t.Error("the repair has taken the probes' token away")
		}
	})
}

func TestHealthURLGetsTheHeadersOfItsProbe(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer x" || r.Host != "api" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(server.Close)
	actual, closePorts := app.New("")
	t.Cleanup(closePorts)
	port := intstr.FromInt32(int32(netip.MustParseAddrPort(server.Listener.Addr().String()).Port()))
	probe := func(token string) *corev1.Probe {
		headers := []corev1.HTTPHeader{{Name: "authorization", Value: "Bearer " + token}, {Name: "Host", Value: "api"}}
		return &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Port: port, HTTPHeaders: headers}}}
	}
	for token, passes := range map[string]bool{"x": true, "wrong": false} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{StartupProbe: probe("x"), LivenessProbe: probe(token)}}}}
		if err := staticpods.Probe(t.Context(), pod, actual.Healthy); (err == nil) != passes {
			t.Errorf("with the token %s: %v", token, err)
		}
	}
}
