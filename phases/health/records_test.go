package health_test

import (
	"context"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

func resolvesTo(addresses ...string) func(context.Context, string) ([]netip.Addr, error) {
	return func(context.Context, string) (list []netip.Addr, _ error) {
		for _, a := range addresses {
			list = append(list, netip.MustParseAddr(a))
		}
		return list, nil
	}
}

func TestEachAddressOfTheEndpointIsAsked(t *testing.T) {
	type answers = map[string]func(context.Context) (health.Answer, error)
	silent := func(ctx context.Context) (health.Answer, error) {
		<-ctx.Done()
		return health.Answer{}, ctx.Err()
	}
	refused := fails(syscall.ECONNREFUSED)
	const deleteFirst = `delete the DNS record "lb.example.com A 10.0.0.9"`
	for name, c := range map[string]struct {
		answers      answers
		down         string
		healthy      bool
		want, unwant string
	}{
		"AllWork":   {healthy: true, unwant: "DNS"},
		"OneIsDead": {answers: answers{"10.0.0.9": silent}, want: "otherwise " + deleteFirst, unwant: "cannot be reached"},
		"ItsHostIsOff": {
			answers: answers{"10.0.0.12": silent}, down: "cp-2",
			want: `cp-2, or delete the DNS record "lb.example.com A 10.0.0.12"`,
		},
		"BothKinds": {
			answers: answers{"10.0.0.9": silent, "10.0.0.12": silent}, down: "cp-2",
			want: `records "lb.example.com A 10.0.0.9", "lb.example.com A 10.0.0.12"`,
		},
		"AnotherHostHasIt":  {down: "cp-2", want: "cp-2 does not answer", unwant: "DNS"},
		"OneRefuses":        {answers: answers{"10.0.0.9": refused}, healthy: true, want: deleteFirst},
		"ItsServerRestarts": {answers: answers{"10.0.0.12": refused}, healthy: true, unwant: "DNS"},
		"NoRouteForIPv6":    {answers: answers{"fd00::1": fails(syscall.ENETUNREACH)}, healthy: true, unwant: "DNS"},
		"AllAreDead": {
			answers: answers{"10.0.0.9": silent, "10.0.0.11": silent, "10.0.0.12": silent, "fd00::1": silent},
			want:    "cannot be reached at its endpoint", unwant: "DNS",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.answers = c.answers
				w.task.Resolve = resolvesTo("10.0.0.9", "10.0.0.11", "10.0.0.12", "fd00::1")
				r := health.Gather(t.Context(), &w.task)
				if took := time.Since(w.start); took >= health.DefaultTimeout {
					t.Errorf("it took %s", took)
				}
				r.EndpointAddresses = []survival.Address{
					{Address: "10.0.0.11", Fixed: true, Holders: []survival.Holder{{Host: "cp-1", State: survival.Up}}},
					{Address: "10.0.0.12", Fixed: true, Holders: []survival.Holder{{Host: "cp-2", State: survival.Up}}},
				}
				s := health.NewStatus(r)
				if c.down != "" {
					s.MarkDown(c.down, nodeinfo.Exposure{})
					s.Weigh(r.Picture())
				}
				var out strings.Builder
				if err := s.Text(&out); err != nil {
					t.Fatal(err)
				}
				text := strings.Join(strings.Fields(out.String()), " ")
				hasUnwanted := c.unwant != "" && strings.Contains(text, c.unwant)
				if s.Healthy != c.healthy || !strings.Contains(text, c.want) || hasUnwanted {
					t.Errorf("want healthy %t and %q, without %q:\n%s", c.healthy, c.want, c.unwant, &out)
				}
			})
		})
	}
}

func TestADeadAddressReplacesNoHost(t *testing.T) {
	r := &health.Report{EndpointAddresses: []survival.Address{
		{Address: "10.0.0.9", Holders: []survival.Holder{{State: survival.Up, Holds: true}}},
		{Address: "10.0.0.11", Fixed: true, Holders: []survival.Holder{{Host: "cp-1", State: survival.Up, Holds: true}}},
	}}
	for state, want := range map[health.Reach]survival.Answer{health.OK: survival.Yes, health.Timeout: survival.Unknown} {
		records := []health.Record{{Address: "10.0.0.9", State: state}, {Address: "10.0.0.11", State: health.OK}}
		r.APIServers.Items = []health.APIServer{
			{State: health.OK, Records: records}, {Name: "cp-1", State: health.OK}, {Name: "cp-2", State: health.OK},
		}
		if got := r.Picture().Without(survival.Loss{Host: "cp-1", Parts: survival.Machine}); got.Answer != want {
			t.Errorf("beside an address that is %s: %+v", state, got)
		}
	}
}

// The test server's certificate is for example.com, which is never resolved.
func TestAnAddressIsAskedUnderTheEndpointsName(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	task := &health.Task{Now: time.Now, Timeout: time.Minute, Resolve: resolvesTo("127.0.0.1", "192.0.2.1")}
	task.Ask = func(ctx context.Context, url string, via netip.Addr, ca []byte) (health.Answer, error) {
		if !via.IsLoopback() {
			return health.Answer{}, syscall.EHOSTUNREACH
		}
		return health.Ask(ctx, url, via, ca)
	}
	for name, state := range map[string]health.Reach{"example.com": health.OK, "api.invalid": health.OtherName} {
		got := task.ReachEndpoint(t.Context(), strings.Replace(server.URL, "127.0.0.1", name, 1), ca)
		want := []health.Record{{Address: "127.0.0.1", State: state}, {Address: "192.0.2.1", State: health.Unreachable}}
		if diff := cmp.Diff(want, got.Records); diff != "" || got.State != state {
			t.Errorf("%s is %s (-want +got):\n%s", name, got.State, diff)
		}
	}
}
