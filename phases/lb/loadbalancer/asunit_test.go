package loadbalancer_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/port/host"
)

// TestInstallAsUnit: HAProxy checks the file in the mode and with the variables of
// its unit, so that no condition hides a part of the file from the check.
func TestInstallAsUnit(t *testing.T) {
	properties := map[string]string{ // of Debian's package
		"Environment":      `CONFIG=/etc/haproxy/haproxy.cfg PIDFILE=/run/haproxy.pid "EXTRAOPTS=-S \"/run/haproxy-master.sock\""`,
		"EnvironmentFiles": "/etc/default/haproxy (ignore_errors=yes)\n/etc/sysconfig/haproxy (ignore_errors=yes)",
		"ExecStart":        "{ path=/usr/sbin/haproxy ; argv[]=/usr/sbin/haproxy -Ws -f $CONFIG -p $PIDFILE $EXTRAOPTS ; ignore_errors=no ; pid=0 }",
	}
	h := newHost(t)
	h.write("/etc/default/haproxy", "# Defaults\nCONFIG=\"/etc/haproxy/other.cfg\"\nnot a variable\n")
	h.Handle("systemctl", func(argv []string) ([]byte, error) {
		return []byte(properties[strings.TrimPrefix(argv[2], "--property=")] + "\n"), nil
	})
	var tested []string
	h.Handle("env", func(argv []string) ([]byte, error) {
		tested = argv
		return nil, &host.ExitError{Argv0: "env", Code: 1, Stderr: "[ALERT] parsing"}
	})
	if _, err := run(t, h.task(rendered(t, "cp-1=10.0.0.11:6443"))); err == nil || h.file(cfg) != "" {
		t.Errorf("HAProxy does not accept the file, which was installed: %v", err)
	}
	want := []string{
		"env", "CONFIG=/etc/haproxy/haproxy.cfg", "PIDFILE=/run/haproxy.pid", `EXTRAOPTS=-S "/run/haproxy-master.sock"`,
		"CONFIG=/etc/haproxy/other.cfg", "haproxy", "-Ws", "-c", "-f", cfg + ".hactl-new",
	}
	if diff := cmp.Diff(want, tested); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
