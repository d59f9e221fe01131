package drift

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// TestHost: a phase sees the file as it wrote it, and the disk has the adopted change, also
// after the phase has written another version.
func TestHost(t *testing.T) {
	const file = "/etc/haproxy/haproxy.cfg"
	text := func(servers ...string) string {
		return "defaults\n  timeout client 10s\n  mode tcp\nbackend\n  server " + strings.Join(servers, "\n  server ") + "\n"
	}
	cases := map[string]struct {
		reason, live string
		next, want   string
	}{
		"Changed": {
			"the list of servers follows the cluster", strings.Replace(text("a"), "10s", "1h", 1),
			text("a", "b"), strings.Replace(text("a", "b"), "10s", "1h", 1),
		},
		"Added": {
			"the lines around it may be others", strings.Replace(text("a"), "backend\n", "backend\n  balance leastconn\n", 1),
			text("b", "c"), strings.Replace(text("b", "c"), "backend\n", "backend\n  balance leastconn\n", 1),
		},
		"Removed": {"a line less", strings.Replace(text("a"), "  mode tcp\n", "", 1), text("b"), strings.Replace(text("b"), "  mode tcp\n", "", 1)},
		"Gone":    {"what was changed does not exist any more", strings.Replace(text("a"), "10s", "1h", 1), "defaults\n", "defaults\n"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			machine := hosttest.NewMemory()
			write := func(name, data string) {
				t.Helper()
				if err := machine.WriteFile(t.Context(), name, []byte(data), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write(file, c.live)
			write(changeOf(file), string(textChange([]byte(text("a")), []byte(c.live))))
			h := Host{machine}
			read := func() string {
				t.Helper()
				data, err := h.ReadFile(t.Context(), file)
				if err != nil {
					t.Fatal(err)
				}
				return string(data)
			}
			if diff := cmp.Diff(text("a"), read()); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
			if err := h.WriteFile(t.Context(), file, []byte(c.next), 0o600); err != nil {
				t.Fatal(err)
			}
			disk, err := machine.ReadFile(t.Context(), file)
			if diff := cmp.Diff(c.want, string(disk)); diff != "" || err != nil {
				t.Errorf("%s: %v, -want +got\n%s", c.reason, err, diff)
			}
			if diff := cmp.Diff(c.next, read()); diff != "" {
				t.Errorf("%s: read again: -want +got\n%s", c.reason, diff)
			}
			if err := h.Remove(t.Context(), file); err != nil {
				t.Fatal(err)
			}
			if _, err := machine.ReadFile(t.Context(), changeOf(file)); err == nil {
				t.Error("the change outlives the file")
			}
		})
	}
}
