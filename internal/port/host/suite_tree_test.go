package host_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hactl/hactl/internal/port/host"
)

// treeCases are those of whole trees, of mounts and of large files.
func treeCases() map[string]testCase {
	return map[string]testCase{
		"Create":        {"a new file is written whole or not at all, and can be read from any place", create},
		"RemoveAll":     {"a tree goes, a second time too", removeAll},
		"RemoveAllMany": {"many trees go at once, also one in another", removeAllMany},
		"ChownTree":     {"a tree gets an owner, and keeps its modes", chownTree},
		"WritePrivate":  {"keys are written for one user, and replace nothing", writePrivate},
		"NotPrivate":    {"no key is written where another user could take it", notPrivate},
		"RemoveAllRoot": {"the root directory stays", removeAllRoot},
		"Rename":        {"a tree moves with content and modes", rename},
		"RenameTwice":   {"what was moved can be moved again, changed and removed", renameTwice},
		"RenameExists":  {"a move replaces nothing", renameExists},
		"RenameMissing": {"what is missing cannot be moved, nor moved to nowhere", renameMissing},
		"RenameInside":  {"a directory cannot be moved into itself", renameInside},
		"NotMounted":    {"what is not mounted can be unmounted, and changes nothing", notMounted},
		"Mounted":       {"a mount point is neither removed nor moved", mounted},
		"Unmount":       {"mounts go one at a time, the innermost first", unmount},
	}
}

func fill(t *testing.T, m machine, names ...string) {
	t.Helper()
	for _, name := range names {
		must(t, m.Host.WriteFile(t.Context(), path.Join(m.Dir, name), []byte(name), 0o640))
	}
}

func removeAll(t *testing.T, m machine) {
	fill(t, m, "b/c/a", "b/c/d/a", "b/a", "x", "bb")
	for range 2 {
		must(t, m.Host.RemoveAll(t.Context(), path.Join(m.Dir, "b")))
		entries(t, m, m.Dir, "bb", "x")
		gone(t, m, path.Join(m.Dir, "b/c/a"))
	}
	must(t, m.Host.RemoveAll(t.Context(), path.Join(m.Dir, "x")))
	must(t, m.Host.RemoveAll(t.Context(), path.Join(m.Dir, "never/was")))
	entries(t, m, m.Dir, "bb")
}

func removeAllMany(t *testing.T, m machine) {
	fill(t, m, "b/c/a", "b/a", "d/a", "x", "kept/a")
	var all []string
	for _, name := range []string{"b", "b/c", "none", "d/a", "x"} {
		all = append(all, path.Join(m.Dir, name))
	}
	must(t, m.Host.RemoveAll(t.Context(), all...))
	must(t, m.Host.RemoveAll(t.Context()))
	entries(t, m, m.Dir, "d", "kept")
	entries(t, m, path.Join(m.Dir, "d"))
	refused(t, m.Host.RemoveAll(t.Context(), path.Join(m.Dir, "kept"), "relative"))
}

func chownTree(t *testing.T, m machine) {
	fill(t, m, "b/c/a", "b/a", "bb")
	before, err := m.Host.Stat(t.Context(), path.Join(m.Dir, "bb"))
	must(t, err)
	for range 2 {
		must(t, m.Host.ChownTree(t.Context(), path.Join(m.Dir, "b"), m.Owner))
		for name, perm := range map[string]fs.FileMode{"b": fs.ModeDir | 0o700, "b/c": fs.ModeDir | 0o700, "b/c/a": 0o640, "b/a": 0o640} {
			owner(t, m, path.Join(m.Dir, name), m.Owner)
			mode(t, m, path.Join(m.Dir, name), perm)
		}
	}
	owner(t, m, path.Join(m.Dir, "bb"), before.Owner)
	must(t, m.Host.ChownTree(t.Context(), path.Join(m.Dir, "bb"), m.Owner))
	owner(t, m, path.Join(m.Dir, "bb"), m.Owner)
	content(t, m, path.Join(m.Dir, "b/c/a"), "b/c/a")
	if err := m.Host.ChownTree(t.Context(), path.Join(m.Dir, "none"), m.Owner); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("of a missing directory: want fs.ErrNotExist, got %v", err)
	}
}

func writePrivate(t *testing.T, m machine) {
	dir := path.Join(m.Dir, "b/c")
	files := map[string][]byte{"ca.key": []byte("key"), "etcd/ca.key": []byte("etcd's key")}
	for range 2 {
		must(t, m.Host.WritePrivate(t.Context(), dir, files))
		for name, want := range files {
			content(t, m, path.Join(dir, name), string(want))
			mode(t, m, path.Join(dir, name), 0o600)
		}
		entries(t, m, dir, "ca.key", "etcd")
		mode(t, m, path.Join(dir, "etcd"), fs.ModeDir|0o700)
		must(t, m.Host.WriteFile(t.Context(), path.Join(dir, "ca.key"), files["ca.key"], 0o644))
	}
	other := map[string][]byte{"ca.key": []byte("other")}
	if err := m.Host.WritePrivate(t.Context(), dir, other); !errors.Is(err, fs.ErrExist) {
		t.Errorf("want fs.ErrExist, got %v", err)
	}
	content(t, m, path.Join(dir, "ca.key"), "key")
	refused(t, m.Host.WritePrivate(t.Context(), path.Join(dir, "ca.key"), other))
	refused(t, m.Host.WritePrivate(t.Context(), "relative", other))
}

func notPrivate(t *testing.T, m machine) {
	shared, foreign := path.Join(m.Dir, "shared"), path.Join(m.Dir, "foreign")
	must(t, m.Host.Mkdir(t.Context(), shared, 0o750))
	must(t, m.Host.Mkdir(t.Context(), foreign, 0o700))
	dirs := []string{shared}
	if m.Owner.User != int64(os.Getuid()) { // only root can give a directory away
		must(t, m.Host.Chown(t.Context(), foreign, m.Owner, 0o700))
		dirs = append(dirs, foreign)
	}
	for _, dir := range dirs {
		var bad *host.NotPrivateError
		err := m.Host.WritePrivate(t.Context(), dir, map[string][]byte{"ca.key": []byte("key")})
		if !errors.As(err, &bad) || bad.Path != dir || len(bad.Fix()) == 0 {
			t.Errorf("%s: want *NotPrivateError with a fix, got %v", dir, err)
		}
		entries(t, m, dir)
	}
}

func removeAllRoot(t *testing.T, m machine) {
	fill(t, m, "a")
	if m.Dir == "/" {
		refused(t, m.Host.RemoveAll(t.Context(), "/"))
		refused(t, m.Host.RemoveAll(t.Context(), "//."))
	}
	content(t, m, path.Join(m.Dir, "a"), "a")
}

func rename(t *testing.T, m machine) {
	fill(t, m, "b/c/a", "b/a", "f")
	must(t, m.Host.Rename(t.Context(), path.Join(m.Dir, "b"), path.Join(m.Dir, "moved")))
	must(t, m.Host.Rename(t.Context(), path.Join(m.Dir, "f"), path.Join(m.Dir, "moved/f")))
	entries(t, m, m.Dir, "moved")
	gone(t, m, path.Join(m.Dir, "b/c/a"))
	entries(t, m, path.Join(m.Dir, "moved"), "a", "c", "f")
	content(t, m, path.Join(m.Dir, "moved/c/a"), "b/c/a")
	content(t, m, path.Join(m.Dir, "moved/f"), "f")
	mode(t, m, path.Join(m.Dir, "moved/c/a"), 0o640)
	mode(t, m, path.Join(m.Dir, "moved/c"), fs.ModeDir|0o700)
}

func renameTwice(t *testing.T, m machine) {
	fill(t, m, "b/c/a", "b/a")
	for _, pair := range [][2]string{{"b", "one"}, {"one", "two"}, {"two/c", "three"}} {
		must(t, m.Host.Rename(t.Context(), path.Join(m.Dir, pair[0]), path.Join(m.Dir, pair[1])))
	}
	content(t, m, path.Join(m.Dir, "three/a"), "b/c/a")
	must(t, m.Host.WriteFile(t.Context(), path.Join(m.Dir, "three/a"), []byte("new"), 0o600))
	content(t, m, path.Join(m.Dir, "three/a"), "new")
	must(t, m.Host.RemoveAll(t.Context(), path.Join(m.Dir, "two")))
	entries(t, m, m.Dir, "three")
	must(t, m.Host.Mkdir(t.Context(), path.Join(m.Dir, "b"), 0o700))
	entries(t, m, path.Join(m.Dir, "b"))
}

func renameExists(t *testing.T, m machine) {
	fill(t, m, "a", "b", "c/d")
	must(t, m.Host.Mkdir(t.Context(), path.Join(m.Dir, "empty"), 0o700))
	for _, pair := range [][2]string{{"a", "b"}, {"c", "empty"}, {"a", "empty"}, {"c", "b"}} {
		err := m.Host.Rename(t.Context(), path.Join(m.Dir, pair[0]), path.Join(m.Dir, pair[1]))
		if !errors.Is(err, fs.ErrExist) {
			t.Errorf("%v: want fs.ErrExist, got %v", pair, err)
		}
	}
	content(t, m, path.Join(m.Dir, "b"), "b")
	entries(t, m, m.Dir, "a", "b", "c", "empty")
}

func renameMissing(t *testing.T, m machine) {
	fill(t, m, "a")
	for _, pair := range [][2]string{{"none", "b"}, {"a", "none/b"}} {
		err := m.Host.Rename(t.Context(), path.Join(m.Dir, pair[0]), path.Join(m.Dir, pair[1]))
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%v: want fs.ErrNotExist, got %v", pair, err)
		}
	}
	entries(t, m, m.Dir, "a")
}

func renameInside(t *testing.T, m machine) {
	fill(t, m, "b/a")
	refused(t, m.Host.Rename(t.Context(), path.Join(m.Dir, "b"), path.Join(m.Dir, "b/c")))
	content(t, m, path.Join(m.Dir, "b/a"), "b/a")
}

func points(t *testing.T, m machine, want ...string) {
	t.Helper()
	got, err := m.Host.MountPoints(t.Context(), m.Dir)
	must(t, err)
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("mount points: -want +got\n%s", diff)
	}
}

func notMounted(t *testing.T, m machine) {
	fill(t, m, "b/a")
	if m.Dir != "/" {
		points(t, m)
	}
	for _, name := range []string{"b", "b/a", "none"} {
		must(t, m.Host.Unmount(t.Context(), path.Join(m.Dir, name)))
	}
	got, err := m.Host.MountPoints(t.Context(), path.Join(m.Dir, "none"))
	if err != nil || len(got) > 0 {
		t.Errorf("want no mount point and no error, got %v, %v", got, err)
	}
	content(t, m, path.Join(m.Dir, "b/a"), "b/a")
}

func mounted(t *testing.T, m machine) {
	if m.Mount == nil {
		t.Skip("mounts need root")
	}
	at := path.Join(m.Dir, "b/mnt")
	m.Mount(at)
	fill(t, m, "b/mnt/kept", "x", "b/y")
	var mounted *host.MountedError
	for _, name := range []string{"b/mnt", "b"} {
		if err := m.Host.RemoveAll(t.Context(), path.Join(m.Dir, name)); !errors.As(err, &mounted) || mounted.Path != at {
			t.Errorf("%s: want *MountedError of %s, got %v", name, at, err)
		}
	}
	for names, want := range map[[2]string]error{
		{"b/mnt", "c"}:        syscall.EBUSY,
		{"x", "b/mnt/x"}:      syscall.EXDEV,
		{"b/mnt/kept", "out"}: syscall.EXDEV,
	} {
		err := m.Host.Rename(t.Context(), path.Join(m.Dir, names[0]), path.Join(m.Dir, names[1]))
		if !errors.Is(err, want) {
			t.Errorf("%v: want %v, got %v", names, want, err)
		}
	}
	content(t, m, path.Join(at, "kept"), "b/mnt/kept")
	must(t, m.Host.Rename(t.Context(), path.Join(at, "kept"), path.Join(at, "moved")))
	entries(t, m, at, "moved")
}

func unmount(t *testing.T, m machine) {
	if m.Mount == nil {
		t.Skip("mounts need root")
	}
	outer, inner := path.Join(m.Dir, "b"), path.Join(m.Dir, "b/c")
	m.Mount(outer)
	m.Mount(outer)
	m.Mount(inner)
	fill(t, m, "b/c/a", "b/a")
	points(t, m, outer, outer, inner)
	if err := m.Host.Unmount(t.Context(), outer, host.UnmountForce); !errors.Is(err, syscall.EBUSY) {
		t.Errorf("want EBUSY, got %v", err)
	}
	must(t, m.Host.Unmount(t.Context(), inner))
	points(t, m, outer, outer)
	must(t, m.Host.Unmount(t.Context(), outer))
	must(t, m.Host.Unmount(t.Context(), outer))
	points(t, m)
	entries(t, m, outer)
	must(t, m.Host.RemoveAll(t.Context(), outer))
	gone(t, m, outer)
}

func create(t *testing.T, m machine) {
	file := path.Join(m.Dir, "below", "a")
	half := errors.New("the disk is full")
	write := func(err error) func(io.Writer) error {
		return func(w io.Writer) error {
			_, failed := io.WriteString(w, "hello")
			return errors.Join(failed, err)
		}
	}
	if err := m.Host.Create(t.Context(), file, 0o600, write(half)); !errors.Is(err, half) {
		t.Errorf("a write that fails: %v", err)
	}
	if info, err := m.Host.Stat(t.Context(), path.Dir(file)); err == nil && len(info.Names) > 0 {
		t.Errorf("left: %q", info.Names)
	}
	must(t, m.Host.Create(t.Context(), file, 0o640, write(nil)))
	entries(t, m, path.Dir(file), "a")
	mode(t, m, file, 0o640)
	if err := m.Host.Create(t.Context(), file, 0o600, write(nil)); !errors.Is(err, fs.ErrExist) {
		t.Errorf("the file exists: %v", err)
	}
	f, err := m.Host.Open(t.Context(), file)
	must(t, err)
	end := make([]byte, 2)
	_, err = f.ReadAt(end, 3)
	must(t, err)
	all, err := io.ReadAll(f)
	must(t, errors.Join(err, f.Close()))
	if string(end) != "lo" || string(all) != "hello" {
		t.Errorf("got %q at 3, and %q", end, all)
	}
	if _, err := m.Host.Open(t.Context(), path.Join(m.Dir, "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Open of a missing file: %v", err)
	}
}
