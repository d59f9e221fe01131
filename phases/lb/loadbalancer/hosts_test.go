package loadbalancer_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// render returns the file that the host gets for one IPv4 server.
func (h *balancerHost) render(program, endpoint string) string {
	h.t.Helper()
	in := loadbalancer.Input{Program: program, Endpoint: config.HostPort{Host: endpoint}, Servers: []string{"10.0.0.11:6443"}}
	b, err := loadbalancer.New(h.t.Context(), h.task(nil).Machine, in)
	if err != nil {
		h.t.Fatal(err)
	}
	data, err := b.Render(b.Servers)
	if err != nil {
		h.t.Fatal(err)
	}
	return string(data)
}

func TestListensWhereTheEndpointIs(t *testing.T) {
	for program, line := range map[string]string{"haproxy": "bind :::6443 v4v6", "nginx": "listen [::]:6443"} {
		h := newHost(t)
		file := h.render(program, "fd00::100")
		h.write(loadbalancer.Program(program).File(), file)
		if !strings.Contains(file, line) || strings.Contains(h.render(program, "10.0.0.100"), line) {
			t.Errorf("%s: want %q for an IPv6 endpoint only", program, line)
		}
		if h.render(program, "") != file {
			t.Errorf("%s: a sync, which has no endpoint, changes the file", program)
		}
	}
}

func TestHAProxyVersions(t *testing.T) {
	type outcome struct{ accepted, stdout, limits bool }
	for banner, want := range map[string]outcome{
		"HA-Proxy version 1.5.18 2016/05/10":         {},
		"HA-Proxy version 1.8.27-493ce0b 2020/11/06": {true, false, false},
		"HA-Proxy version 2.0.33-0ubuntu0.1":         {true, true, false},
		"HAProxy version 2.4.22-f8e3218 2023/02/14":  {true, true, true},
	} {
		h := newHost(t)
		h.Handle("haproxy", func([]string) ([]byte, error) { return []byte(banner + "\nCopyright\n"), nil })
		file := h.render("haproxy", "")
		err := loadbalancer.PreflightPhase().Apply(t.Context(), h.task([]byte(file)))
		got := outcome{err == nil, strings.Contains(file, "log stdout"), strings.Contains(file, "strict-limits")}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", banner, got, want)
		}
	}
}

func TestPolicyWarnings(t *testing.T) {
	for program, c := range map[loadbalancer.Program]struct{ opening, boolean string }{
		loadbalancer.HAProxy:    {"--add-port=6443/tcp", "haproxy_connect_any"},
		loadbalancer.Nginx:      {"--add-port=6443/tcp", "httpd_can_network_connect"},
		loadbalancer.Keepalived: {"--add-protocol=vrrp", "keepalived_connect_any"},
	} {
		for value, blocks := range map[string]bool{"0 0": true, "1 1": false} {
			h, said := newHost(t), ""
			h.SetService("firewalld.service", host.ServiceStatus{Active: blocks})
			h.write("/sys/fs/selinux/enforce", "1")
			h.write("/sys/fs/selinux/booleans/"+c.boolean, value)
			task := h.task(nil)
			task.Program = program
			ctx := workflow.Reporting(t.Context(), "", func(e workflow.Event) { said += e.Reason }, time.Now)
			_ = loadbalancer.PreflightPhase().Apply(ctx, task) // only HAProxy is installed
			if strings.Contains(said, c.opening) != blocks || strings.Contains(said, c.boolean) != blocks {
				t.Errorf("%s, blocked %t: warnings %q", program, blocks, said)
			}
		}
	}
}

func TestNeedrestart(t *testing.T) {
	for snippet, warns := range map[string]bool{
		"":                             true,
		"# haproxy is left to a human": true,
		"$nrconf{restart} = 'l';":      false,
		"$nrconf{override_rc}{qr(^(haproxy|keepalived))} = 0;": false,
	} {
		h, said := newHost(t), ""
		h.write("/etc/needrestart/needrestart.conf", "#$nrconf{restart} = 'l';\n")
		h.write("/etc/needrestart/conf.d/site.conf", snippet)
		ctx := workflow.Reporting(t.Context(), "", func(e workflow.Event) { said += e.Reason }, time.Now)
		_ = loadbalancer.PreflightPhase().Apply(ctx, h.task(nil)) // it has no configuration
		if strings.Contains(said, "{qr(^(haproxy|keepalived))} = 0;' >/etc/needrestart/conf.d/hactl.conf") != warns {
			t.Errorf("with %q: warnings %q", snippet, said)
		}
	}
}

func TestTwoHolders(t *testing.T) {
	for answer, fails := range map[string]bool{"Unicast reply from 10.0.0.100": true, "Received 0 response(s)": false} {
		synctest.Test(t, func(t *testing.T) {
			h, address := newHost(t), netip.MustParsePrefix("10.0.0.100/24")
			h.SetService("firewalld.service", host.ServiceStatus{Active: true})
			h.SetService("keepalived.service", host.ServiceStatus{Active: true})
			h.write("/var/lib/hactl/lb/keepalived.pending", "{}")
			h.Handle("arping", func([]string) ([]byte, error) { return []byte(answer), nil })
			task := h.task(nil)
			task.Program, task.Address = loadbalancer.Keepalived, address.Addr()
			task.Interfaces = func() ([]loadbalancer.Interface, error) {
				return []loadbalancer.Interface{{Networks: []netip.Prefix{address}}}, nil
			}
			if err := loadbalancer.VerifyPhase().Apply(t.Context(), task); (err != nil) != fails {
				t.Errorf("%s: got %v, want an error: %t", answer, err, fails)
			}
		})
	}
}

func TestImplausibleServers(t *testing.T) {
	var many []string
	for i := range 65 {
		many = append(many, fmt.Sprintf("10.0.0.%d", i+1))
	}
	for _, addresses := range [][]string{many, {"0.0.0.0"}, {"224.0.0.18"}, {"fe80::1"}} {
		api := kubetest.NewMemory()
		endpoints(t, api, addresses...)
		if list, err := loadbalancer.Servers(t.Context(), api, nil); err == nil {
			t.Errorf("accepted %v", list)
		}
	}
}
