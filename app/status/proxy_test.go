package status

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
)

func TestProxyFindings(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		s, err := Status(t.Context(), &app.App{Ports: w.Ports()}, Input{})
		if err != nil {
			t.Fatal(err)
		}
		proxy := http.ProxyURL(&url.URL{Host: "proxy:3128"})
		if got := proxyFindings(s.Report, proxy); got != nil {
			t.Errorf("a proxy that works: %v", got)
		}
		s.Nodes.Error = "Forbidden"
		if got := proxyFindings(s.Report, http.ProxyURL(nil)); got != nil {
			t.Errorf("no proxy: %v", got)
		}
		if got := proxyFindings(s.Report, proxy); len(got) != 1 || !strings.Contains(got[0].Fix.Texts()[0], "10.0.0.11") {
			t.Errorf("got %v, want the address for NO_PROXY", got)
		}
	})
}
