package cmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/cli"
)

// A mistake in the settings stops a command that a person runs, but no service.
func TestSettingsOfServices(t *testing.T) {
	const timer = "etcd snapshot schedule run --directory=/b --every=1h --keep=5 --verify-every=7 --plain"
	apply := func(line, settings string) (*cobra.Command, []string, error) {
		file := filepath.Join(t.TempDir(), "config.yaml")
		c, flags, err := newCommand(&cli.Program{}).Find(strings.Fields(line))
		if err := errors.Join(err, c.ParseFlags(flags), os.WriteFile(file, []byte(settings), 0o600)); err != nil {
			t.Fatal(err)
		}
		warnings, err := cli.ApplySettings(c, file)
		return c, warnings, err
	}
	for _, line := range []string{
		timer, "certs auto run", "lb agent run", "node approve", "services update", "services follow /usr/bin/hactl",
		"lb sync haproxy --bind-port=6443 --check=readyz --kubeconfig=/k",
	} {
		for _, settings := range []string{"s3-endpont: x", "a: [", "v: many", "output: jsno"} {
			c, warnings, err := apply(line, settings)
			if err != nil || len(warnings) != 1 || cli.OutputFormat(c) == "jsno" {
				t.Errorf("%s with %q: warnings %q, %v", line, settings, warnings, err)
			}
		}
	}
	c, _, _ := apply(timer, "kep: 9\ns3-region: eu\npassphrase-file: /p")
	if !c.Flags().Changed("s3-region") || c.Flags().Changed("passphrase-file") {
		t.Error("a service takes the valid settings, except those that contradict its unit")
	}
	for _, line := range []string{"init", "etcd snapshot schedule run --plain"} {
		if _, _, err := apply(line, "kep: 9"); err == nil {
			t.Errorf("%s accepts an unknown key", line)
		}
	}
}
