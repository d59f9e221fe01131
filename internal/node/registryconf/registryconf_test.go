package registryconf

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// The dumps are excerpts from containerd 2.4.2, or have the tables and quotes of 1.x.
func TestAsk(t *testing.T) {
	const (
		imports  = "imports = ['/etc/containerd/conf.d/*.toml']\n"
		registry = imports + "    [plugins.'io.containerd.cri.v1.images'.registry]\n      config_path = "
		mirror   = "\n      [plugins.'io.containerd.cri.v1.images'.registry.mirrors]\n        [plugins.'io.containerd.cri.v1.images'.registry.mirrors.'r:5000']\n"
		transfer = "\n  [plugins.'io.containerd.transfer.v1.local']\n    config_path = '/other'\n"
		old      = "[plugins.\"io.containerd.grpc.v1.cri\".registry]\n config_path = \"/etc/containerd/certs.d\"\n[plugins.\"io.containerd.grpc.v1.cri\".registry.mirrors]\n"
	)
	m := hosttest.NewMemory()
	for file, text := range map[string]string{
		mainFile:                        "version = 3\n# registry.mirrors\n[plugins.\"io.containerd.grpc.v1.cri\".registry.mirrors.\"r:5000\"]\n",
		"/etc/containerd/conf.d/a.toml": "version = 3\n  config_path = \"/srv/certs\"\n",
		"/etc/containerd/conf.d/a.bak":  "config_path = '/srv/certs'\n",
	} {
		if err := m.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for reason, c := range map[string]struct {
		dump    string
		reads   bool
		ignored string
	}{
		"hactl's settings":         {registry + "'/etc/containerd/certs.d'" + transfer, true, ""},
		"one of two directories":   {registry + "'/etc/docker/certs.d:/etc/containerd/certs.d/'", true, ""},
		"1.x, with an empty table": {old, true, ""},
		"mirrors of the old kind":  {registry + "''" + mirror, false, "registry.mirrors in /etc/containerd/config.toml, line 3. "},
		"another directory":        {registry + "'/srv/certs'", false, "config_path in /etc/containerd/conf.d/a.toml, line 2. "},
		"the version's default":    {registry + "''" + transfer, false, ""},
		"no dump":                  {"containerd v2.4.2", false, ""},
	} {
		m.Handle("containerd", func([]string) ([]byte, error) { return []byte(c.dump), nil })
		got := Ask(t.Context(), m, "containerd")
		if got.Reads != c.reads || (got.Ignored == "") != (c.ignored == "") || !strings.Contains(got.Ignored, c.ignored) {
			t.Errorf("%s: %+v", reason, got)
		}
	}
}
