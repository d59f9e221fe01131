package health

import (
	"testing"

	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestEndpointCallsNoReplacedHostBack(t *testing.T) {
	const stayOff = "cp-1 was replaced; keep it off"
	r := &Status{Down: []nodeinfo.DownHost{{Host: "cp-1", StayOff: stayOff}, {Host: "cp-2"}}}
	for name, c := range map[string]struct {
		down []string
		want string
	}{
		"Replaced":   {down: []string{"cp-1"}, want: stayOff + "; "},
		"OnlySilent": {down: []string{"cp-2"}, want: "bring back cp-2, or "},
		"Both":       {down: []string{"cp-1", "cp-2"}, want: stayOff + "; bring back cp-2, or "},
	} {
		if got := r.regainEndpoint(c.down, survival.LostEndpointFix); got != c.want+survival.LostEndpointFix {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
