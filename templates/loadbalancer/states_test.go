package loadbalancer

import (
	"os"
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
