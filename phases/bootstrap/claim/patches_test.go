package claim_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/bootstrap/claim"
)

// Every file of the directory is used, or a warning or an error says that it is not.
func TestReadPatches(t *testing.T) {
	const good = "spec: {hostname: a}"
	for name, c := range map[string]struct {
		files    map[string]string
		links    map[string]string
		dir      string
		want     []string // the patches
		warnings []string
		err      string
	}{
		"File":         {files: map[string]string{"etcd.yaml": good}, dir: "etcd.yaml", err: "etcd.yaml is a file, not a directory"},
		"Missing":      {dir: "none", err: "no such file"},
		"Folder":       {files: map[string]string{"etcd.yaml": good, "more/etcd1.yaml": good}, want: []string{"etcd.yaml", "more/etcd1.yaml"}},
		"NotInFolder":  {files: map[string]string{"more/notes.txt": "a"}, warnings: []string{"more/notes.txt: the extension"}},
		"Hidden":       {files: map[string]string{".git/etcd.yaml": good}, warnings: []string{".git: it is a hidden directory"}},
		"Link":         {files: map[string]string{"a/x": good}, links: map[string]string{"etcd.yaml": "a/x"}, want: []string{"etcd.yaml"}, warnings: []string{"a/x: "}},
		"DanglingLink": {links: map[string]string{"etcd.yaml": "gone.yaml"}, err: "etcd.yaml: no such file"},
		"LinkedFolder": {files: map[string]string{".data/etcd.yaml": good}, links: map[string]string{"more": ".data"}, warnings: []string{".data: it is a hidden", "more: it is a link to a directory"}},
		"Empty":        {files: map[string]string{"etcd.yaml": "", "etcd0.yaml": "# nothing yet\n"}, warnings: []string{"etcd.yaml: the file is empty", "etcd0.yaml: the file is empty"}},
		"NoTarget":     {files: map[string]string{"apiserver.yaml": good}, warnings: []string{"apiserver.yaml: the name does not begin with a target"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, content := range c.files {
				file = filepath.Join(dir, file)
				if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for link, target := range c.links {
				if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
					t.Fatal(err)
				}
			}
			files := host.NewLocal("/")
			t.Cleanup(files.Close)
			got, err := claim.ReadPatches(t.Context(), files, filepath.Join(dir, c.dir), nil)
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("got %v, want an error with %q", err, c.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, slices.Sorted(maps.Keys(got.Files))); diff != "" {
				t.Errorf("patches: -want +got\n%s", diff)
			}
			slices.Sort(got.Warnings)
			if len(got.Warnings) != len(c.warnings) {
				t.Fatalf("warnings: %q, want %q", got.Warnings, c.warnings)
			}
			for i, want := range c.warnings {
				if !strings.Contains(got.Warnings[i], "not used as a patch: "+dir+"/"+want) {
					t.Errorf("warning %q, want %q", got.Warnings[i], want)
				}
			}
		})
	}
}
