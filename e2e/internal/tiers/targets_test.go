package main

import (
	"go/build"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestEveryTestHasATarget prints the target of each test with -v.
func TestEveryTestHasATarget(t *testing.T) {
	t.Chdir("../../..")
	shards, err := readShards()
	if err != nil {
		t.Fatal(err)
	}
	tests := findTests(t)
	for _, test := range tests {
		if target := test.target(t, shards); target == "" {
			t.Errorf("no target runs %s of %s: add it to %s", test.name, test.pkg, shardsFile)
		} else if testing.Verbose() {
			t.Logf("make %s: %s %s", target, test.pkg, test.name)
		}
	}
	for _, s := range shards {
		for _, name := range s.tests {
			if !slices.ContainsFunc(tests, func(f testFunc) bool { return f.pkg == s.pkg && f.name == name }) {
				t.Errorf("shard %s: %s has no %s", s.name, s.pkg, name)
			}
		}
	}
}

// TestLabFilesNameTheirSubject keeps the names SUBJECT_what_test.go. It also finds a name that ends like
// another platform, such as machine_arm64_test.go, which Go would silently leave out.
func TestLabFilesNameTheirSubject(t *testing.T) {
	t.Chdir("../../..")
	subjects := []string{
		"machine", "bootstrap", "node", "controlplane", "certs", "etcd", "datastore", "lb", "addons", "upgrade", "health",
		"cluster", "docs", "bench", "harness",
	}
	files, err := fs.Glob(os.DirFS("e2e"), "*_test.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no tests in e2e: %v", err)
	}
	for _, file := range files {
		subject, what, _ := strings.Cut(strings.TrimSuffix(file, "_test.go"), "_")
		if !slices.Contains(subjects, subject) || what == "" {
			t.Errorf("e2e/%s: call it SUBJECT_what_test.go, with one of the subjects %q", file, subjects)
		}
		if !(testFunc{pkg: "./e2e", file: file}).builds(t, "e2e", "soak") {
			t.Errorf("e2e/%s is not built with the tags e2e and soak", file)
		}
	}
}

type testFunc struct{ pkg, file, name, body string }

var declaration = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\(\w+ \*testing\.[TF]\)`)

func findTests(t *testing.T) (tests []testFunc) {
	t.Helper()
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, _ fs.DirEntry, err error) error {
		if file == "logs" || file == "bin" || file == ".git" || path.Base(file) == "testdata" {
			if info, err := os.Stat(file); err == nil && info.IsDir() {
				return fs.SkipDir
			}
		}
		if err != nil || !strings.HasSuffix(file, "_test.go") {
			return err
		}
		source := read(t, file)
		for _, at := range declaration.FindAllStringSubmatchIndex(source, -1) {
			body, _, _ := strings.Cut(source[at[1]:], "\n}\n")
			tests = append(tests, testFunc{"./" + path.Dir(file), path.Base(file), source[at[2]:at[3]], body})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return tests
}

// target returns the target that runs all of the test, or "".
func (f testFunc) target(t *testing.T, shards []shard) string {
	if module := moduleOf(f.pkg); module != "." {
		if f.builds(t) && strings.Contains(read(t, "Makefile"), "-C "+module+" test") {
			return "check"
		}
		return ""
	}
	for _, s := range shards {
		if s.pkg == f.pkg && slices.Contains(s.tests, f.name) && f.builds(t, "e2e", "soak") {
			return "soak SHARD=" + s.name
		}
	}
	switch {
	case strings.Contains(f.body, "HACTL_SOAK"), strings.Contains(f.body, "soak()"):
		return "" // a part of it runs only in a shard
	case f.builds(t):
		return "test"
	case f.builds(t, "root", "race"):
		return "check"
	case !f.builds(t, "e2e"):
		return ""
	case f.pkg == "./e2e", f.pkg == "./config/kubeadm":
		return "e2e"
	case strings.Contains(read(t, "e2e/machine_port_suites_test.go"), `"`+f.name+`"`): // on a node
		return "e2e"
	}
	return ""
}

// builds reports whether the test is compiled on Linux with these tags.
func (f testFunc) builds(t *testing.T, tags ...string) bool {
	linux := build.Default
	linux.GOOS, linux.BuildTags = "linux", tags
	match, err := linux.MatchFile(f.pkg, f.file)
	if err != nil {
		t.Fatal(err)
	}
	return match
}

// moduleOf returns the directory of a package's go.mod.
func moduleOf(dir string) string {
	for dir = path.Clean(dir); dir != "."; dir = path.Dir(dir) {
		if _, err := os.Stat(path.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}

func read(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
