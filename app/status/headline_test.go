package status

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/health"
)

// statusText returns the text of a status. Down are the hosts that hactl cluster status finds silent.
func statusText(t *testing.T, ports app.Ports, down ...string) string {
	t.Helper()
	s, err := Status(t.Context(), &app.App{Ports: ports}, Input{})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range down {
		s.MarkDown(name, nodeinfo.Exposure{})
	}
	var text strings.Builder
	if err := s.Text(&text); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// With --anonymous-auth=false, an API server answers each probe with 401, also without its data.
func TestARefusedProbeDoesNotShowThatTheAPIWorks(t *testing.T) {
	for name, c := range map[string]struct {
		dead []int
		want string
	}{
		"NoQuorum": {[]int{2, 3}, "The API does not work, because etcd has no quorum."},
		"NoMember": {[]int{1, 2, 3}, "it is not known whether the API works"},
	} {
		t.Run(name, func(t *testing.T) {
			apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
				for _, n := range c.dead {
					w.Burn(n)
				}
				w.API.Intercept(func(kube.Verb, runtime.Object) error { return errors.New("etcdserver: request timed out") })
				ports := w.Ports()
				ports.AskServer = func(context.Context, string, netip.Addr, []byte) (health.Answer, error) {
					return health.Answer{Status: http.StatusUnauthorized}, nil
				}
				text := statusText(t, ports, "cp-2", "cp-3")
				if strings.Contains(text, "The API works") || !strings.Contains(text, c.want) {
					t.Errorf("want %q:\n%s", c.want, text)
				}
			})
		})
	}
}

// slowNodeDNS never answers a question about the DNS pods of the nodes.
type slowNodeDNS struct{ kube.API }

func (a slowNodeDNS) Get(ctx context.Context, o kube.Object) error {
	if o.GetName() != failover.DNSName {
		return a.API.Get(ctx, o)
	}
	<-ctx.Done()
	return ctx.Err()
}

func TestStatusIsIncompleteWithoutTheDNSPodsOfTheNodes(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		ports := w.Ports()
		ports.DialAPI = func(host.Files, string, []string) kube.API { return slowNodeDNS{w.API} }
		if text := statusText(t, ports); !strings.HasPrefix(text, "Some checks have run out of time") {
			t.Error(text)
		}
	})
}

// slowPods never comes to the end of the list of all pods.
type slowPods struct{ kube.API }

func (a slowPods) Raw(ctx context.Context, path string) ([]byte, error) {
	if !strings.HasPrefix(path, "/api/v1/pods?limit=") {
		return a.API.Raw(ctx, path)
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestStatusIsIncompleteWithoutAllPods(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		ports := w.Ports()
		ports.DialAPI = func(host.Files, string, []string) kube.API { return slowPods{w.API} }
		s, err := Status(t.Context(), &app.App{Ports: ports}, Input{Diagnose: true, OnlyObjects: true})
		if err != nil {
			t.Fatal(err)
		}
		advisesPatience := strings.Contains(strings.Join(s.Advice.Texts(), "\n"), "hactl status --timeout")
		if !s.Incomplete || !advisesPatience || s.Code() != 0 {
			t.Errorf("incomplete: %v, exit code %d, advice %q, findings %v", s.Incomplete, s.Code(), s.Advice.Texts(), s.Findings)
		}
	})
}

// refusedPods does not hand out the list of all pods.
type refusedPods struct{ kube.API }

func (a refusedPods) Raw(ctx context.Context, path string) ([]byte, error) {
	if !strings.HasPrefix(path, "/api/v1/pods?limit=") {
		return a.API.Raw(ctx, path)
	}
	return nil, errors.New("pods is forbidden")
}

func TestStatusSaysWhyItCannotListThePods(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		ports := w.Ports()
		ports.DialAPI = func(host.Files, string, []string) kube.API { return refusedPods{w.API} }
		s, err := Status(t.Context(), &app.App{Ports: ports}, Input{Diagnose: true, OnlyObjects: true})
		if err != nil {
			t.Fatal(err)
		}
		advice := strings.Join(s.Advice.Texts(), "\n")
		blamesTime := s.Incomplete || strings.Contains(advice, "--timeout")
		if !strings.Contains(advice, "pods is forbidden") || blamesTime || s.Code() != 0 {
			t.Errorf("incomplete: %v, exit code %d, advice %q, findings %v", s.Incomplete, s.Code(), s.Advice.Texts(), s.Findings)
		}
	})
}
