package lbfiles

import (
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"
)

func testdata(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestOutdated(t *testing.T) {
	for name, want := range map[string]bool{
		"released-haproxy.cfg": true, "released-keepalived.conf": true,
		"haproxy.cfg": false, "haproxy-tcp.cfg": false, "keepalived.conf": false, "nginx.conf": false,
	} {
		file := testdata(t, name)
		if got := Outdated(file); got != want {
			t.Errorf("%s: %t", name, got)
		}
		if Outdated(append(file, "# mine\n"...)) {
			t.Errorf("%s would be replaced after a manual change", name)
		}
	}
}

// Commit 7b74339 gave the virtual address a network, and check: tcp a regular expression.
func TestOutdatedLines(t *testing.T) {
	for name, change := range map[string][2]string{
		"keepalived.conf": {"10.10.10.100/32", "10.10.10.100/24"},
		"haproxy-tcp.cfg": {"status 200,401,403", "rstatus ^(200|401|403)"},
	} {
		_, body, _ := strings.Cut(string(testdata(t, name)), "\n")
		if earlier := strings.Replace(body, change[0], change[1], 1); !Outdated(sign([]byte(earlier))) {
			t.Errorf("%s with %s is not outdated", name, change[1])
		}
	}
}

func TestAFileThatWaitsForThreeTimeoutsIsOutdated(t *testing.T) {
	_, body, _ := strings.Cut(string(testdata(t, "keepalived.conf")), "\n")
	if earlier := strings.ReplaceAll(body, "chk_silence", "chk_other"); !Outdated(sign([]byte(earlier))) {
		t.Error("it would stay")
	}
}

func TestTheVirtualAddressHasNoNetwork(t *testing.T) {
	for given, want := range map[string]string{
		"10.0.0.100/24": "10.0.0.100/32", "10.0.0.100/8": "10.0.0.100/32", "10.0.0.100/32": "10.0.0.100/32", "fd77::5/64": "fd77::5/128",
	} {
		k := Keepalived{Process: "haproxy", Interface: "eth0", State: Backup, Priority: 1, RouterID: 1, Address: netip.MustParsePrefix(given)}
		file, err := k.Render()
		if err != nil || !strings.Contains(string(file), " "+want+"\n") || Outdated(file) {
			t.Errorf("%s: %v:\n%s", given, err, file)
		}
	}
}

func TestCutsAfter(t *testing.T) {
	const one = "backend api\n  server a 10.0.0.1:6443 check"
	for name, c := range map[string]struct {
		file string
		want time.Duration
	}{
		"Own":         {string(testdata(t, "haproxy.cfg")), 25 * time.Second},
		"Released":    {string(testdata(t, "released-haproxy.cfg")), 2500 * time.Millisecond},
		"Never":       {one + " inter 100ms fall 1", 0},
		"Defaults":    {one + " on-marked-down shutdown-sessions", 10 * time.Second},
		"Inherited":   {"defaults\r\n\tdefault-server inter 500 fall 2 on-marked-down shutdown-sessions\r\n" + one + "\r\n", 1500 * time.Millisecond},
		"Comment":     {one + " # on-marked-down shutdown-sessions", 0},
		"AnotherPort": {"backend db\n  server a 10.0.0.1:5432 check on-marked-down shutdown-sessions\n" + one, 0},
	} {
		if got := CutsAfter([]byte(c.file), 6443); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
