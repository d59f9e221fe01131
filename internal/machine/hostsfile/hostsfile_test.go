package hostsfile_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/machine/hostsfile"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestFleeting(t *testing.T) {
	const (
		debian  = "/etc/cloud/templates/hosts.debian.tmpl"
		managed = "# Your system has configured 'manage_etc_hosts' as True.\n# a.) make changes to the master file in " + debian + "\n"
		line    = "10.0.0.100\tapi.example.com api\r\n"
	)
	for name, c := range map[string]struct{ hosts, template, want string }{
		"OnlyInTheFile":  {managed + line, managed, "10.0.0.100 " + debian},
		"AnotherAddress": {managed + line, managed + "10.0.0.9 api.example.com\n", "10.0.0.100 " + debian},
		"InBoth":         {managed + line, managed + "10.0.0.100 API.example.com\n", " "},
		"NotManaged":     {line, managed, " "},
		"Comment":        {managed + "# " + line, managed, " "},
		"OwnName":        {managed + "127.0.1.1 api.example.com\n", managed + "127.0.1.1 {{fqdn}}\n", " "},
	} {
		h := hosttest.NewMemory()
		for file, text := range map[string]string{"/etc/hosts": c.hosts, debian: c.template, "/etc/cloud/templates/hosts.redhat.tmpl": line} {
			if err := h.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		address, lacking := hostsfile.Fleeting(t.Context(), h, "api.example.com")
		if got := address + " " + strings.Join(lacking, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
