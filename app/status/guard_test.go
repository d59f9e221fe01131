package status

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestAdviceOfMissingGuardsEndsWithAChoice(t *testing.T) {
	for name, c := range map[string]struct {
		have           vxlanguard.Settings
		tunnel, routes bool
	}{
		"New":       {have: vxlanguard.NewSettings()},
		"Older":     {have: vxlanguard.Settings{Switch: "true"}, tunnel: true, routes: true},
		"Applied":   {have: vxlanguard.Settings{}.Completed(), routes: true},
		"Gateway":   {have: vxlanguard.Settings{Switch: "true", Senders: "nodes,203.0.113.7", Routes: "none"}},
		"Mistyped":  {have: vxlanguard.Settings{Switch: "true", Senders: "203.0.113.7", Routes: "none"}, tunnel: true},
		"Off":       {have: vxlanguard.Settings{Switch: "false", Senders: "any", Routes: "none"}},
		"AllRoutes": {have: vxlanguard.Settings{Routes: "0.0.0.0/0"}.Completed()},
	} {
		advice := strings.Join(missingGuards(c.have, "v0.29.0", defaults.Own), "\n")
		if strings.Contains(advice, "tunnel") != c.tunnel || strings.Contains(advice, "routeToPodsFrom") != c.routes {
			t.Errorf("%s: %q", name, advice)
		}
	}
}

func TestOpenTunnelsAreNamed(t *testing.T) {
	advice := OpenTunnels(map[string]nodeinfo.Guard{"a": {}, "b": {SharesPort: true}, "c": {Unheard: []string{"10.0.0.7"}}})
	const waiting = " on c, until a packet arrives there from 10.0.0.7;"
	if len(advice) != 2 || !strings.Contains(advice[0], " on b,") || !strings.Contains(advice[1], waiting) {
		t.Errorf("%q", advice)
	}
}
