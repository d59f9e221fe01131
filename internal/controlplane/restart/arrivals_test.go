package restart

import (
	"slices"
	"testing"
)

func TestOpening(t *testing.T) {
	const ends = "      0      [::ffff:10.0.0.11]:6443 [::ffff:10.0.0.12]:41234\n"
	for name, c := range map[string]struct {
		sockets string
		want    bool
	}{
		"None":      {"", false},
		"Accepting": {"SYN-RECV 0" + ends, true},
		"Handshake": {"ESTAB 0" + ends + "\t cubic segs_in:5 data_segs_in:2 lastsnd:4 lastrcv:8 lastack:4\n", true},
		"Unread":    {"ESTAB 517" + ends + "\t cubic data_segs_in:1 lastrcv:1900 lastack:4\n", true},
		"Silent":    {"ESTAB 0" + ends + "\t cubic data_segs_in:2 lastrcv:1900 lastack:4\n", false},
		"InUse":     {"ESTAB 0" + ends + "\t cubic data_segs_in:812 lastrcv:8 lastack:4\n", false},
	} {
		if got := slices.ContainsFunc(socket.FindAllStringSubmatch(c.sockets, -1), opening); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
