package loadbalancer

import (
	"context"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/lbfiles"
)

// dialect is how a balancer's file must differ on this host.
type dialect struct {
	ipv6    bool             // clients connect over IPv6
	haproxy *version.Version // nil if unknown
	nginx   *version.Version
}

func (b *Balancer) findDialect(ctx context.Context) dialect {
	endpoint, _ := netip.ParseAddr(strings.Trim(b.Endpoint.Host, "[]"))
	virtual, _, _ := config.ParseVirtualIP(b.in.VirtualIP)
	d := dialect{ipv6: endpoint.Is6() || virtual.Is6()}
	if !endpoint.IsValid() && !virtual.IsValid() { // as for lb sync, which must keep the family
		file, _ := nodefiles.ReadIfExists(ctx, b.Host, b.Program.File())
		d.ipv6 = lbfiles.OriginOf(file) == lbfiles.Own && lbfiles.ListensOnIPv6(file)
	}
	if b.Program == HAProxy {
		d.haproxy = haproxyVersion(ctx, b.Host)
	}
	if b.Program == Nginx {
		out, _ := b.Host.Probe(ctx, "sh", "-c", "nginx -v 2>&1")
		_, number, _ := strings.Cut(strings.TrimSpace(string(out)), "nginx/")
		d.nginx, _ = version.ParseGeneric(number)
	}
	return d
}

// haproxyVersion returns the version of the installed HAProxy, nil if it is unknown.
func haproxyVersion(ctx context.Context, h host.Commands) *version.Version {
	out, _ := h.Probe(ctx, "haproxy", "-v")
	_, rest, _ := strings.Cut(string(out), "Proxy version ") // older ones write "HA-Proxy"
	line, _, _ := strings.Cut(rest, "\n")
	v, _ := version.ParseGeneric(line)
	return v
}

// recentEnough returns a fault for an HAProxy that cannot load hactl's file.
func (t *Task) recentEnough(ctx context.Context) (*faults.Fault, error) {
	if t.Program != HAProxy {
		return nil, nil
	}
	if v := haproxyVersion(ctx, t.Host); v != nil && v.LessThan(version.MajorMinor(1, 8)) {
		return faults.CodeFailed.Fault("HAProxy "+v.String()+" is too old", nil, "install HAProxy 1.8 or later"), nil
	}
	return nil, nil
}
