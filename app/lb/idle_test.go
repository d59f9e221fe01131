package lb

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
)

func TestOnlyTheTimeoutsOfThisHostCountAsTried(t *testing.T) {
	const haproxy = "defaults\n timeout tunnel 4h\nlisten api\n bind :6443\n server cp-1 10.0.0.11:6443\n"
	for name, c := range map[string]struct {
		address, own, virtual string
		isTried               bool
	}{
		"AnotherBalancer":       {apptest.BalancerAt, "10.0.0.11/24", "10.0.0.100", false},
		"OwnAddress":            {apptest.BalancerAt, "10.0.0.5/24", "10.0.0.100", true},
		"VirtualAddress":        {apptest.BalancerAt, "10.0.0.11/24", "10.0.0.5", true},
		"NameOfAVirtualAddress": {"api.example.com:6443", "10.0.0.11/24", "10.0.0.5", true},
	} {
		t.Run(name, func(t *testing.T) {
			apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
				w.File("/etc/haproxy/haproxy.cfg", haproxy, 0o644)
				w.File("/etc/keepalived/keepalived.conf", "virtual_ipaddress {\n "+c.virtual+"/24\n}\n", 0o644)
				ports := w.Ports()
				ports.Addresses = func() ([]netip.Prefix, error) { return []netip.Prefix{netip.MustParsePrefix(c.own)}, nil }
				r, err := Check(t.Context(), &app.App{Ports: ports}, CheckInput{Address: c.address}, apptest.Silent)
				if err != nil {
					t.Fatal(err)
				}
				var text strings.Builder
				if err := r.Text(&text); err != nil {
					t.Fatal(err)
				}
				if strings.Contains(text.String(), "not tried: idle timeouts") == c.isTried {
					t.Error(&text)
				}
			})
		})
	}
}
