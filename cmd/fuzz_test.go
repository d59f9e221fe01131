package cmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/testing/fuzztest"
)

// FuzzSettings: the settings file and the environment set flags, or are refused
// with a fix.
func FuzzSettings(f *testing.F) {
	f.Add([]byte("node-name: cp-1\nservice-cidr: 10.0.0.0/12\napiserver-cert-extra-sans: [a, b]\n"), "10.244.0.0/16")
	f.Add([]byte("node-name: {a: b}\napiserver-bind-port: x\n"), "")
	f.Add([]byte("a: &a [*a, *a]\n<<: *a\n"), "a,\"b")
	f.Add([]byte("nodename: cp-1\n"), "x\n")
	file := filepath.Join(f.TempDir(), "config.yaml")
	f.Fuzz(func(t *testing.T, data []byte, value string) {
		if strings.Contains(value, "\x00") {
			return // the environment cannot hold it
		}
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("HACTL_POD_NETWORK_CIDR", value)
		t.Setenv("HACTL_APISERVER_CERT_EXTRA_SANS", value)
		fuzztest.Within(t, func() {
			c, _, err := newCommand(&cli.Program{}).Find([]string{"init"})
			if err == nil {
				err = c.ParseFlags(nil)
			}
			if err != nil {
				t.Fatal(err)
			}
			var fault *faults.Fault
			if _, err := cli.ApplySettings(c, file); err != nil && (!errors.As(err, &fault) || len(fault.Fixes) == 0) {
				t.Errorf("%#v is not a fault with a fix", err)
			}
		})
	})
}
