package host_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/port/host"
)

// A user to whom a tree belongs cannot have the files of others given to it:
// neither by a link that takes a file's place, nor by a second name for one.
func TestLocalChownTreeStaysInside(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can give files away")
	}
	l, other := local(t, ""), host.Owner{User: 1, Group: 2}
	tree, victim := filepath.Join(t.TempDir(), "tree"), filepath.Join(t.TempDir(), "shadow")
	file, link := filepath.Join(tree, "f"), filepath.Join(tree, "l")
	if err := errors.Join(os.Mkdir(tree, 0o700), os.WriteFile(file, nil, 0o600), os.WriteFile(victim, []byte("root:x"), 0o600),
		os.Symlink(victim, link), l.ChownTree(t.Context(), tree, other)); err != nil {
		t.Fatal(err)
	}
	var stop atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !stop.Load() {
			_ = unix.Renameat2(unix.AT_FDCWD, file, unix.AT_FDCWD, link, unix.RENAME_EXCHANGE)
		}
	}()
	for i := range 4000 {
		want := host.Owner{User: 1 + int64(i%2), Group: 2}
		if err := l.ChownTree(t.Context(), tree, want); err != nil {
			t.Fatal(err)
		}
	}
	stop.Store(true)
	<-done
	rootOwns(t, victim)

	second := filepath.Join(tree, "second")
	if err := os.Link(victim, second); err != nil {
		t.Fatal(err)
	}
	var shared *host.SharedFileError
	if err := l.ChownTree(t.Context(), tree, other); !errors.As(err, &shared) || shared.Path != second || len(shared.Fix()) == 0 {
		t.Errorf("want *SharedFileError of %s with a fix, got %v", second, err)
	}
	rootOwns(t, victim)

	// In a directory of root, only root can have made the second name.
	if err := errors.Join(os.Chown(tree, 0, 0), l.ChownTree(t.Context(), tree, other)); err != nil {
		t.Error(err)
	}
}

func rootOwns(t *testing.T, file string) {
	t.Helper()
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if s := info.Sys().(*syscall.Stat_t); s.Uid != 0 {
		t.Fatalf("%s belongs to user %d", file, s.Uid)
	}
}

// A directory that is made gets its mode, even if a link takes its place.
func TestLocalMkdirFollowsNoLink(t *testing.T) {
	l, dir, victim := local(t, ""), t.TempDir(), t.TempDir()
	if err := os.Chmod(victim, 0o700); err != nil {
		t.Fatal(err)
	}
	name, link := filepath.Join(dir, "d"), filepath.Join(dir, "l")
	if err := os.Symlink(victim, link); err != nil {
		t.Fatal(err)
	}
	var stop atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !stop.Load() {
			_ = unix.Renameat2(unix.AT_FDCWD, link, unix.AT_FDCWD, name, unix.RENAME_EXCHANGE)
		}
	}()
	for range 3000 {
		_ = l.Mkdir(t.Context(), name, 0o755)
		for _, p := range []string{name, link} {
			if info, err := os.Lstat(p); err == nil && info.IsDir() {
				_ = os.Remove(p)
			}
		}
		if info, err := os.Stat(victim); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("the mode of a link's target: %v, %v", info.Mode(), err)
			break
		}
		_ = os.Symlink(victim, link)
	}
	stop.Store(true)
	<-done
}

// A pipe in a directory of another user does not stop hactl.
func TestLocalReadHeadOfPipe(t *testing.T) {
	l, pipe := local(t, ""), filepath.Join(t.TempDir(), "0.wal")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { _, err := l.ReadHead(t.Context(), pipe, 3); done <- err }()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("it waits for a writer")
	}
}

// Where another user can put a link into a path, nothing is removed or moved
// through it. Links of root, and those in root's directories, are followed.
func TestLocalForeignLinks(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can give links away")
	}
	l, dir := local(t, ""), t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	for name, target := range map[string]string{"data/member": "../victim", "data/abs": at("victim"), "own": at("victim"), "loop": "loop"} {
		if err := errors.Join(os.MkdirAll(at("data"), 0o700), os.MkdirAll(at("victim"), 0o700), os.Symlink(target, at(name)), os.Lchown(at(name), 1, 1)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"victim/wal/0.wal", "victim/moved", "new"} {
		if err := l.WriteFile(t.Context(), at(name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chown(at("data"), 1, 1); err != nil {
		t.Fatal(err)
	}
	for name, do := range map[string]func() error{
		"RemoveAll": func() error { return l.RemoveAll(t.Context(), at("data/member/wal")) },
		"From":      func() error { return l.Rename(t.Context(), at("data/abs/moved"), at("data/moved")) },
		"To":        func() error { return l.Rename(t.Context(), at("new"), at("data/member/new")) },
	} {
		var link *host.ForeignLinkError
		if err := do(); !errors.As(err, &link) || link.User != 1 || len(link.Fix()) == 0 {
			t.Errorf("%s: want *ForeignLinkError with a fix, got %v", name, err)
		}
	}
	if err := l.Rename(t.Context(), at("loop/a"), at("a")); !errors.Is(err, unix.ELOOP) {
		t.Errorf("a loop: got %v", err)
	}
	if err := errors.Join(l.Rename(t.Context(), at("own/moved"), at("own/again")), l.RemoveAll(t.Context(), at("own/wal"))); err != nil {
		t.Errorf("a link in a directory of root: %v", err)
	}
	if err := errors.Join(os.Lchown(at("data/member"), 0, 0), l.RemoveAll(t.Context(), at("data/member/again"))); err != nil {
		t.Errorf("a link of root: %v", err)
	}
	if entries, err := os.ReadDir(at("victim")); err != nil || len(entries) > 0 {
		t.Errorf("left in the target of links: %v, %v", entries, err)
	}
}
