package readdress

import (
	"cmp"
	"net/netip"
	"testing"
)

func TestReplace(t *testing.T) {
	for name, c := range map[string]struct{ old, to, text, want string }{
		"URLs":   {"10.0.0.1", "10.0.0.7", "a=https://10.0.0.1:2380,10.0.0.1,10.0.0.1", "a=https://10.0.0.7:2380,10.0.0.7,10.0.0.7"},
		"Longer": {"10.0.0.1", "10.0.0.7", "10.0.0.11 110.0.0.1 10.0.0.1.example.com cp-10.0.0.1", ""},
		"Images": {"10.0.0.1", "10.0.0.7", `image: 10.0.0.1:5000/etcd, "imageRepository":"10.0.0.1"`, ""},
		"Path":   {"10.0.0.1", "10.0.0.7", "--data-dir=/srv/10.0.0.1/etcd", ""},
		"IPv6":   {"fd00::1", "fd00::7", "https://[fd00::1]:1 FD00:0::1 fd00::1:2", "https://[fd00::7]:1 fd00::7 fd00::1:2"},
	} {
		change := Change{Old: []netip.Addr{netip.MustParseAddr(c.old)}, New: netip.MustParseAddr(c.to)}
		if got, want := change.replace(c.text), cmp.Or(c.want, c.text); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
