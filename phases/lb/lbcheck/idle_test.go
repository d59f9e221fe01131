package lbcheck_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/phases/lb/lbcheck"
)

func TestIdleTimeouts(t *testing.T) {
	const (
		haproxy  = "/etc/haproxy/haproxy.cfg"
		nginx    = "/etc/nginx/nginx.conf"
		short    = "defaults\n timeout client 20s # from a guide\n timeout server 30000\n"
		front    = "frontend api\n bind :80,*:6443\n default_backend planes\n"
		back     = "backend planes\n server a 10.0.0.11:6443 check\n"
		stream   = "stream { upstream k { server 10.0.0.11:6443; } server { listen 6443; proxy_pass k; "
		notTried = "not tried: idle timeouts"
	)
	for reason, c := range map[string]struct{ file, text, want string }{
		"short defaults":         {haproxy, short + front + back, "has timeout client 20s and timeout server 30s"},
		"one is overridden":      {haproxy, short + front + back + " timeout server 1d\n", "set timeout client to 4h"},
		"tunnel supersedes both": {haproxy, short + front + back + " timeout tunnel 4h\n", ""},
		"later defaults":         {haproxy, short + "defaults\n timeout client 35s\n" + front + back, ""},
		"named defaults":         {haproxy, "defaults a\n timeout tunnel 9s\ndefaults b\nlisten api from a\n bind :6443\n server a cp-1:6443\n", "timeout tunnel 9s"},
		"another service":        {haproxy, short + "listen web\n bind :80\n server a 10.0.0.11:6443\n", notTried},
		"a variable":             {haproxy, "defaults\n timeout client \"$IDLE\"\n" + front + back, notTried},
		"nginx":                  {nginx, stream + "proxy_timeout 3; } }", "proxy_timeout 3s"},
		"nginx's default":        {nginx, stream + "} }", ""},
		"nginx with two routes":  {nginx, stream + "} server { proxy_pass other; proxy_timeout 3s; } }", notTried},
		"another host":           {"/etc/hosts", "", notTried},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, i := three(t, newAuthority(t, "kubernetes"))
			files := hosttest.NewMemory()
			if err := files.WriteFile(t.Context(), c.file, []byte(c.text), 0o644); err != nil {
				t.Fatal(err)
			}
			i.Dial = n.dial
			i.Files = files
			report, err := lbcheck.Inspect(t.Context(), *i)
			if err != nil {
				t.Fatal(err)
			}
			var text strings.Builder
			if err := report.Text(&text); err != nil {
				t.Fatal(err)
			}
			mentions := strings.Contains(text.String(), "kubectl logs -f")
			if report.Code() != 0 || mentions != (c.want != "") || !strings.Contains(text.String(), c.want) {
				t.Errorf("%s: exit code %d:\n%s", reason, report.Code(), &text)
			}
		})
	}
}
