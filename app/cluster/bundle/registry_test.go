package bundle

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/registry"
	"github.com/hactl/hactl/app/cluster/spec"
)

func TestMirrorLearnsTheRegistry(t *testing.T) {
	t.Setenv("HOME", t.TempDir()) // without logins
	asked := make(chan string, 10)
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2/" {
			asked <- r.URL.RequestURI()
			http.NotFound(w, r)
		}
	}))
	defer mirror.Close()
	if _, err := pull(t.Context(), registry.New(&spec.Spec{}), "registry.k8s.io/pause:3.10", "amd64", mirror.URL); err == nil || len(asked) == 0 {
		t.Fatalf("the mirror was not asked: %v", err)
	}
	if got, want := <-asked, "/v2/pause/manifests/3.10?ns=registry.k8s.io"; got != want {
		t.Errorf("the mirror got %s, want %s", got, want)
	}
}

func TestPrivateTokenServerIsNamed(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	tokens := httptest.NewServer(http.NotFoundHandler())
	defer tokens.Close()
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("WWW-Authenticate", `Bearer realm="`+tokens.URL+`/token"`)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer mirror.Close()
	if _, err := pull(t.Context(), registry.New(&spec.Spec{}), "registry.k8s.io/pause:3.10", "amd64", mirror.URL); err == nil || !strings.Contains(pullFix(err), "DNS name") {
		t.Errorf("the advice blames the login: %v", err)
	}
}

func TestMirrorPath(t *testing.T) {
	for _, c := range [][3]string{
		{"", "/v2/a/tags", "/v2/a/tags"}, {"/cache/v2/", "/v2/a/tags", "/cache/v2/a/tags"},
		{"/v2/hub", "/v2/a/tags", "/v2/hub/a/tags"}, {"/v2/hub", "/v2/", "/v2/"},
	} {
		if got := mirrorPath(c[0], c[1]); got != c[2] {
			t.Errorf("%s at %s: got %s, want %s", c[1], c[0], got, c[2])
		}
	}
}
