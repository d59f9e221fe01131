//go:build root && linux

package host_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/port/host"
)

// Needs root: it mounts file systems below a directory of the test.
func TestLocalMounts(t *testing.T) {
	mount := func(t *testing.T) func(path string) {
		return func(path string) {
			if err := os.MkdirAll(path, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := unix.Mount("hactl-test", path, "tmpfs", 0, "size=1m"); err != nil {
				t.Skipf("mount: %v", err)
			}
			t.Cleanup(func() { _ = unix.Unmount(path, unix.MNT_DETACH) })
		}
	}
	for name, over := range map[string]func(host.Host) host.Host{
		"Local":   func(h host.Host) host.Host { return h },
		"Overlay": func(h host.Host) host.Host { return host.NewOverlay(h) },
	} {
		t.Run(name, func(t *testing.T) {
			testHost(t, func(t *testing.T) machine {
				return machine{Host: over(local(t, "")), Dir: t.TempDir(), Mount: mount(t)}
			})
		})
	}
}

// A bind mount has its parent's device, and a link hides where it is: neither
// loses what is mounted.
func TestLocalBindMounts(t *testing.T) {
	l, dir := local(t, ""), t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, d := range []string{"kept", "tree/mnt"} {
		if err := os.MkdirAll(at(d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.WriteFile(at("kept/a"), []byte("one"), 0o600), os.Symlink(at("tree"), at("link"))); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(at("kept"), at("tree/mnt"), "", unix.MS_BIND, ""); err != nil {
		t.Skipf("mount: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(at("tree/mnt"), unix.MNT_DETACH) })
	var mounted *host.MountedError
	if err := l.RemoveAll(t.Context(), at("tree")); !errors.As(err, &mounted) {
		t.Errorf("want *MountedError, got %v", err)
	}
	points, err := l.MountPoints(t.Context(), at("link"))
	if diff := cmp.Diff([]string{at("tree/mnt")}, points); diff != "" || err != nil {
		t.Errorf("over a link: %v; -want +got\n%s", err, diff)
	}
	if err := l.RemoveAll(t.Context(), at("link")); err != nil {
		t.Errorf("remove the link: %v", err)
	}
	if data, err := os.ReadFile(at("kept/a")); string(data) != "one" || err != nil {
		t.Errorf("what is mounted changed: %q, %v", data, err)
	}
	if err := errors.Join(l.Unmount(t.Context(), at("tree/mnt")), l.RemoveAll(t.Context(), at("tree"))); err != nil {
		t.Error(err)
	}
}

// A directory of the same file system that is bind-mounted while a tree is
// removed keeps its content: a CSI driver may still run.
func TestLocalBindMountDuringRemoval(t *testing.T) {
	l, dir := local(t, ""), t.TempDir()
	if err := unix.Mount("hactl-test", dir, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	tree, volume := filepath.Join(dir, "tree"), filepath.Join(dir, "volume")
	at := func(i int) string { return filepath.Join(tree, fmt.Sprintf("d%03d", i)) }
	precious := filepath.Join(volume, "precious")
	if err := errors.Join(os.Mkdir(volume, 0o700), os.WriteFile(precious, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	const dirs = 100
	for i := range dirs {
		if err := os.MkdirAll(at(i), 0o700); err != nil {
			t.Fatal(err)
		}
		for j := range 300 {
			if err := os.WriteFile(filepath.Join(at(i), fmt.Sprint(j)), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	mountpoint := make(chan string, 1)
	go func() {
		for entries := dirs; entries == dirs; {
			list, _ := os.ReadDir(tree)
			entries = len(list)
			time.Sleep(100 * time.Microsecond)
		}
		for i := range dirs {
			if unix.Mount(volume, at(i), "", unix.MS_BIND, "") == nil {
				mountpoint <- at(i)
				return
			}
		}
		mountpoint <- ""
	}()
	err := l.RemoveAll(t.Context(), tree)
	point := <-mountpoint
	if point == "" {
		t.Fatalf("no directory was left to mount on; RemoveAll: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(point, unix.MNT_DETACH) })
	var mounted *host.MountedError
	if !errors.As(err, &mounted) || mounted.Path != point {
		t.Errorf("want *MountedError of %s, got %v", point, err)
	}
	if _, err := os.Stat(precious); err != nil {
		t.Errorf("what is mounted changed: %v", err)
	}
}

// What was removed is still gone after the power failed: the disk is copied at
// once, as the power failure leaves it.
func TestLocalRemovalsSurvivePowerFailure(t *testing.T) {
	l, dir := local(t, ""), t.TempDir()
	disk, after := filepath.Join(dir, "disk"), filepath.Join(dir, "after")
	run := func(argv ...string) {
		t.Helper()
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", argv, err, out)
		}
	}
	mount := func(image, at string) {
		t.Helper()
		if err := os.Mkdir(at, 0o700); err != nil {
			t.Fatal(err)
		}
		// The kernel itself writes nothing for 1000 s.
		run("mount", "-o", "loop,commit=1000", image, at)
		t.Cleanup(func() { run("umount", at) })
	}
	run("truncate", "--size=64M", disk)
	run("mkfs.ext4", "-q", disk)
	removals := map[string]func(path string) error{
		"Remove":    func(path string) error { return l.Remove(t.Context(), filepath.Join(path, "b/a")) },
		"RemoveAll": func(path string) error { return l.RemoveAll(t.Context(), filepath.Join(path, "b")) },
	}
	for name, remove := range removals {
		t.Run(name, func(t *testing.T) {
			before, copied := filepath.Join(dir, name), filepath.Join(dir, name+"-after")
			mount(disk, before)
			file := filepath.Join(before, "b/a")
			if err := l.WriteFile(t.Context(), file, []byte("manifest"), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := remove(before); err != nil {
				t.Fatal(err)
			}
			run("cp", disk, after)
			mount(after, copied)
			if _, err := os.Stat(filepath.Join(copied, "b/a")); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the file is back: %v", err)
			}
		})
	}
}
