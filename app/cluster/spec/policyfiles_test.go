package spec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOwnAuthenticationFileUnderTheHardenedProfile(t *testing.T) {
	const (
		open   = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\n"
		server = "apiServer:\n  extraArgs: [{name: authentication-config, value: /auth/config.yaml}]\n" +
			"  extraVolumes: [{name: auth, hostPath: /etc/auth, mountPath: /auth}]\n"
		copied   = "files: [{from: auth.yaml, to: /etc/auth/config.yaml, role: control-plane}]\n"
		hardened = "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\nprofile: hardened\n"
	)
	base := strings.Replace(example(t, "single"), "---", server+"---", 1)
	for name, c := range map[string]struct {
		reason, rest, content string
		warns                 bool
	}{
		"Open":    {reason: "it replaces the profile's file", rest: copied + hardened, content: open, warns: true},
		"Limited": {reason: "it has a limit", rest: copied + hardened, content: open + "anonymous: {enabled: true, conditions: [{path: /livez}]}"},
		"OnHosts": {reason: "only the hosts know its content", rest: hardened, content: open},
		"Default": {reason: "nothing has asked for a limit", rest: copied, content: open},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "auth.yaml"), []byte(c.content), 0o600); err != nil {
				t.Fatal(err)
			}
			s, err := Load("cluster.yaml", dir, []byte(base+c.rest))
			if err != nil {
				t.Fatal(err)
			}
			for _, warnings := range [][]string{s.Warnings, s.Documents.Warnings} { // for cluster commands, and config validate
				if strings.Contains(strings.Join(warnings, "\n"), "anonymous requests is off") != c.warns {
					t.Errorf("%s: got %q", c.reason, warnings)
				}
			}
		})
	}
}
