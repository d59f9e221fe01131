package cluster_test

import (
	"os"
	"path/filepath"
	"testing"
)

const skipsSubdirectories = "skips the files in its subdirectories"

// writeTree writes a RoleBinding into each of the files.
func (s *site) writeTree(files ...string) {
	for _, name := range files {
		noError(s, os.MkdirAll(filepath.Dir(filepath.Join(s.dir, name)), 0o700))
		s.writeLocal(name, binding("RoleBinding", filepath.Base(name)))
	}
}

func TestPlanNamesTheSubdirectoriesThatItSkips(t *testing.T) {
	for name, c := range map[string]struct {
		file, entries string
		skipped       string
	}{
		"Manifest":            {file: "apps/team/b.yaml", skipped: "apps/team"},
		"DeepBelow":           {file: "apps/team/shop/b.json", skipped: "apps/team"},
		"BelowAnotherEntry":   {file: "apps/team/shop/b.yml", entries: ", apps/team/", skipped: "apps/team/shop"},
		"NoManifest":          {file: "apps/team/README.md"},
		"Hidden":              {file: "apps/.git/b.yaml"},
		"HiddenFurtherDown":   {file: "apps/team/.cache/b.yaml"},
		"ListedAsADirectory":  {file: "apps/team/b.yaml", entries: ", ./apps/team/"},
		"ListedAsASingleFile": {file: "apps/team/b.yaml", entries: ", apps/team/b.yaml"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "single", func(s *site) {
				s.writeTree("apps/a.yaml", c.file)
				if name == "BelowAnotherEntry" {
					s.writeTree("apps/team/c.yaml")
				}
				s.set("Hosts", "manifests: [apps"+c.entries+"]")
				if c.skipped == "" {
					s.plan().exits(0).lacks(skipsSubdirectories)
				} else {
					s.plan().exits(0, skipsSubdirectories+" "+c.skipped+";")
				}
			})
		})
	}
}

func TestApplyNamesALinkedSubdirectory(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.writeTree("apps/a.yaml", "elsewhere/b.yaml")
		noError(s, os.Symlink("../elsewhere", filepath.Join(s.dir, "apps/team")))
		s.set("Hosts", "manifests: [apps]")
		s.apply().exits(0, skipsSubdirectories+" apps/team;")
		s.plan().exits(0, "Nothing to do.", skipsSubdirectories+" apps/team;")
		equal(s, "objects", "RoleBinding default/a.yaml", keys(s.Objects))
	})
}

func TestDirectoryWithOnlySubdirectoriesIsExplained(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.writeTree("apps/team/b.yaml")
		s.set("Hosts", "manifests: [apps]")
		s.apply().exits(2, "apps has no objects", "list its subdirectories instead: apps/team")
	})
}
