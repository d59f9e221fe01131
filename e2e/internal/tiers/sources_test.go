package main

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestEveryPackageHasATarget compares sourcesFile with the tree and with the shards.
func TestEveryPackageHasATarget(t *testing.T) {
	t.Chdir("../../..")
	shards, shardsErr := readShards()
	from, sourcesErr := readSources()
	passes, passesErr := readPasses()
	if err := errors.Join(shardsErr, sourcesErr, passesErr); err != nil {
		t.Fatal(err)
	}
	for _, dir := range productPackages(t) {
		if from.of(dir) == nil {
			t.Errorf("add %s to %s, with the shards that test it, or %q for make e2e", dir, sourcesFile, sharedClusters)
		}
	}
	var named []string
	for dir, patterns := range from {
		if _, err := os.Stat(strings.TrimSuffix(dir, "/...")); err != nil {
			t.Errorf("%s: %v", sourcesFile, err)
		}
		for _, pattern := range patterns {
			if pattern != sharedClusters && !slices.ContainsFunc(shards, func(s shard) bool { return s.matches(pattern) }) {
				t.Errorf("%s: %s names %s, which is not a shard", sourcesFile, dir, pattern)
			}
		}
		named = append(named, patterns...)
	}
	for _, s := range shards {
		if !slices.ContainsFunc(named, s.matches) {
			t.Errorf("no change touches shard %s: name it in %s", s.name, sourcesFile)
		}
		delete(passes, s.name)
	}
	for name := range passes {
		t.Errorf("%s: there is no shard %s any more", passesFile, name)
	}
}

// productPackages returns the directories with Go code, except for the lab and for the packages
// of test helpers, whose names end in "test".
func productPackages(t *testing.T) (dirs []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (file == "e2e" || file == "logs" || file == ".git" || entry.Name() == "testdata"):
			return fs.SkipDir
		case path.Ext(file) == ".go" && !strings.HasSuffix(file, "_test.go") && !strings.HasSuffix(path.Dir(file), "test"):
			dirs = append(dirs, path.Dir(file))
		}
		return nil
	})
	if err != nil || !slices.Contains(dirs, "cmd/hactl") {
		t.Fatalf("found the packages %v: %v", dirs, err)
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

func TestTouched(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "e2e/join_test.go", "// Unlike TestKill.\nfunc TestJoin(t *testing.T) {}\n")
	write(t, "e2e/helper_test.go", "func join() {}\n")
	write(t, "phases/join_test.go", "func TestJoin(t *testing.T) {}\n")
	write(t, "docs/join.md", "TestKill is slow.\n```console TestJoin\n```\n")
	shards := []shard{
		{name: "join", pkg: "./e2e", tests: []string{"TestJoin"}},
		{name: "killed-1", pkg: "./e2e", tests: []string{"TestKill"}}, {name: "killed-2", pkg: "./e2e", tests: []string{"TestKill"}},
	}
	from := sources{"phases": {"killed-*"}, "app/...": {"join"}, "app/status": {sharedClusters}}
	for _, c := range []struct{ reason, file, shards, unknown string }{
		{"a pattern names several shards", "phases/run.go", "killed-1 killed-2", ""},
		{"a directory does not include those below it", "phases/new/new.go", "", "phases/new/new.go"},
		{"a tree does, with files of any kind", "app/a/b/unit.tmpl", "join", ""},
		{"a line of its own wins over the tree", "app/status/status.go", "", ""},
		{"golden files are for unit tests", "app/testdata/a.golden", "", ""},
		{"a unit test of the same name is another test", "phases/join_test.go", "", ""},
		{"a test touches its shard", "e2e/join_test.go", "join", ""},
		{"any test may use a helper", "e2e/helper_test.go", "", "e2e/helper_test.go"},
		{"a page touches the tests of its blocks", "docs/join.md", "join", ""},
		{"a deleted page touches nothing", "docs/gone.md", "", ""},
	} {
		hit, unknown, err := touched(shards, from, []string{c.file})
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, s := range hit {
			names = append(names, s.name)
		}
		if diff := cmp.Diff([]string{c.shards, c.unknown}, []string{strings.Join(names, " "), strings.Join(unknown, " ")}); diff != "" {
			t.Errorf("%s: shards and unknown files (-want +got):\n%s", c.reason, diff)
		}
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(path.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o755)); err != nil {
		t.Fatal(err)
	}
}
