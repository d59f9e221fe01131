package etcdmember

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

func manifestOf(name string) string {
	return "spec:\n  containers:\n  - command: [etcd, --name=" + name + "]\n"
}

func unitOf(flags string) string { return "[Service]\nExecStart=/bin/etcd " + flags + "\n" }

// unreadable stands for a file that exists and cannot be read.
const unreadable = "a directory"

func machineWith(t *testing.T, contents map[string]string) host.Files {
	t.Helper()
	files := host.NewMemory()
	for file, content := range contents {
		if content == unreadable {
			file += "/entry"
		}
		if err := files.WriteFile(t.Context(), file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// Released versions have left files with these names.
func TestNamesOfTheFiles(t *testing.T) {
	want := []Source{
		{
			File:              "/etc/kubernetes/manifests/etcd.yaml",
			BeforeRecovery:    "/etc/kubernetes/manifests/.etcd-before-recovery.yaml",
			BeforeReplacement: "/etc/kubernetes/manifests/.before-replacement-etcd.yaml",
		},
		{
			File:              "/pods/etcd.yaml",
			BeforeRecovery:    "/pods/.etcd-before-recovery.yaml",
			BeforeReplacement: "/pods/.before-replacement-etcd.yaml",
		},
		{
			IsUnit:            true,
			File:              "/etc/systemd/system/hactl-etcd.service",
			BeforeRecovery:    "/etc/systemd/system/hactl-etcd.service.before-recovery",
			BeforeReplacement: "/etc/systemd/system/.before-replacement-hactl-etcd.service",
		},
		{
			IsUnit:            true,
			File:              "/units/a.service",
			BeforeRecovery:    "/units/a.service.before-recovery",
			BeforeReplacement: "/units/.before-replacement-a.service",
		},
	}
	got := []Source{Pod(), PodAt("/pods/etcd.yaml"), Unit(), UnitAt("/units/a.service")}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestCopiesAreMarks(t *testing.T) {
	for _, source := range []Source{Pod(), Unit()} {
		for file, op := range map[string]state.Op{source.BeforeRecovery: state.Recovery, source.BeforeReplacement: state.Replacement} {
			files := machineWith(t, map[string]string{file: "copy"})
			if state.Unfinished(t.Context(), files, "").Of(op) == nil {
				t.Errorf("%s does not show an unfinished %s", file, op)
			}
		}
	}
}

func TestReadAndParse(t *testing.T) {
	const refused = "(refused)"
	for name, c := range map[string]struct {
		reason       string
		source       Source
		content      string
		read, parsed string // the member's name
	}{
		"Manifest":      {"it has the flags", Pod(), manifestOf("a"), "a", "a"},
		"UnknownField":  {"only Parse accepts what the kubelet does", Pod(), manifestOf("a") + "mine: 1\n", refused, "a"},
		"WrongType":     {"a container does not make up for it", Pod(), manifestOf("a") + "  hostNetwork: [1]\n", refused, refused},
		"NoContainer":   {"nothing would run", Pod(), "kind: Pod\n", refused, refused},
		"EmptyManifest": {"it is damaged, not missing", Pod(), "", refused, refused},
		"UnitAsPod":     {"the content does not decide the kind", Pod(), unitOf("--name=a"), refused, refused},
		"Unit":          {"it has the flags", Unit(), unitOf("--name=a"), "a", "a"},
		"EmptyUnit":     {"it has no flags", Unit(), "", "", ""},
		"PodAsUnit":     {"the content does not decide the kind", Unit(), manifestOf("a"), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			nameOf := func(m Member, err error) string {
				if errors.Is(err, fs.ErrNotExist) {
					t.Errorf("it counts as missing: %v", err)
				}
				if err != nil {
					return refused
				}
				return m.Name()
			}
			for _, file := range []string{c.source.File, c.source.BeforeRecovery, c.source.BeforeReplacement} {
				files := machineWith(t, map[string]string{file: c.content})
				if got := nameOf(c.source.Read(t.Context(), files, file)); got != c.read {
					t.Errorf("%s: Read of %s returns %q, want %q", c.reason, file, got, c.read)
				}
			}
			if got := nameOf(c.source.Parse([]byte(c.content))); got != c.parsed {
				t.Errorf("%s: Parse returns %q, want %q", c.reason, got, c.parsed)
			}
		})
	}
}

func TestReadOfAMissingFile(t *testing.T) {
	for _, source := range []Source{Pod(), Unit()} {
		files := machineWith(t, map[string]string{source.BeforeRecovery: manifestOf("a")})
		if _, err := source.Read(t.Context(), files, source.File); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the error is %v", source.File, err)
		}
	}
}

func TestReadKeepsTheContent(t *testing.T) {
	files := machineWith(t, map[string]string{Pod().File: manifestOf("a"), UnitFile: unitOf("--name=b")})
	pod, err := Pod().Read(t.Context(), files, Pod().File)
	if err != nil || pod.Pod == nil || !slices.Equal(pod.Command, []string{"etcd", "--name=a"}) {
		t.Errorf("the pod is %+v, %v", pod, err)
	}
	unit, err := Unit().Read(t.Context(), files, UnitFile)
	if err != nil || string(unit.Unit) != unitOf("--name=b") || !slices.Equal(unit.Command, []string{"/bin/etcd", "--name=b"}) {
		t.Errorf("the unit is %+v, %v", unit, err)
	}
}

func TestReadFlags(t *testing.T) {
	const none = "(none)"
	unit := Unit()
	first := unit.BeforeReplacement
	second := unit.BeforeRecovery
	for name, c := range map[string]struct {
		reason string
		files  map[string]string
		want   string // the member's name
		err    error
	}{
		"None":       {"only the candidates count", map[string]string{unit.File: unitOf("--name=a")}, none, nil},
		"Both":       {"the caller's order decides", map[string]string{first: unitOf("--name=a"), second: unitOf("--name=b")}, "a", nil},
		"Second":     {"a missing file is passed over", map[string]string{second: unitOf("--name=b")}, "b", nil},
		"Empty":      {"an empty file exists", map[string]string{first: "", second: unitOf("--name=b")}, "", nil},
		"Unreadable": {"the next one may name other data", map[string]string{first: unreadable, second: unitOf("--name=b")}, none, syscall.EISDIR},
	} {
		t.Run(name, func(t *testing.T) {
			flags, err := unit.ReadFlags(t.Context(), machineWith(t, c.files), first, second)
			got := none
			if flags != nil {
				got = flags("name")
			}
			if got != c.want || !errors.Is(err, c.err) {
				t.Errorf("%s: got %q, %v, want %q, %v", c.reason, got, err, c.want, c.err)
			}
		})
	}
}
