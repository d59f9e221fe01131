package spec

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// No lab test runs that page, because the lab lacks its charts.
func TestThePageApplicationsLoads(t *testing.T) {
	blocks := regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(read(t, "../../../docs/applications.md"), 2)
	if len(blocks) != 2 {
		t.Fatalf("the page lacks the addresses or the charts: %q", blocks)
	}
	indent := regexp.MustCompile(`(?m)^    `)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "addresses.yaml"), []byte(indent.ReplaceAllString(blocks[0], "")), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := Load("cluster.yaml", dir, []byte(example(t, "stacked")+indent.ReplaceAllString(blocks[1], "")))
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Unbuildable)+len(s.Warnings) > 0 {
		t.Errorf("problems: %v; warnings: %q", s.Unbuildable, s.Warnings)
	}
	var parts []string
	for _, c := range s.Charts {
		parts = append(parts, c.Name)
		for _, m := range c.Manifests {
			for _, o := range m.Objects {
				parts = append(parts, o.Kind)
			}
		}
	}
	if got := strings.Join(parts, " "); got != "metallb IPAddressPool L2Advertisement traefik local-path-provisioner metrics-server" {
		t.Errorf("it has %s", got)
	}
}
