package reset

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
)

func TestResetAtAnotherAddress(t *testing.T) {
	for name, originalRuns := range map[string]bool{"Clone": true, "Moved": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newResetWorld(t)
				w.change = func(p *app.Ports) {
					p.Addresses = func() ([]netip.Prefix, error) { return []netip.Prefix{netip.MustParsePrefix("10.0.0.99/24")}, nil }
					p.DialTCP = func(_ context.Context, _, address string) (net.Conn, error) {
						if !originalRuns || address != "10.0.0.11:10250" {
							return nil, apptest.RefusedDial()
						}
						conn, _ := net.Pipe()
						return conn, nil
					}
				}
				r, _, err := w.reset(t.Context(), resetInput())
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				var text strings.Builder
				if err := r.Text(&text); err != nil {
					t.Fatal(err)
				}
				memberStays, advisesRemoval := slices.Contains(w.members(), "cp-1"), strings.Contains(text.String(), "node remove")
				if memberStays != originalRuns || advisesRemoval == originalRuns {
					t.Errorf("the members are %v, and the reset says:\n%s", w.members(), &text)
				}
			})
		})
	}
}
