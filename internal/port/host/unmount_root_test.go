//go:build root && linux

package host_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// The disk of the volume is a file on a frozen file system, so its last writes hang as those to a Ceph
// that has ended.
func TestUnmountThatHangs(t *testing.T) {
	dir := t.TempDir()
	storage, volume := filepath.Join(dir, "storage"), filepath.Join(dir, "volume")
	run := func(argv ...string) {
		t.Helper()
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", argv, err, out)
		}
	}
	mount := func(image, size, at string) {
		run("truncate", "--size", size, image)
		run("mkfs.ext4", "-q", image)
		run("mkdir", at)
		run("mount", "-o", "loop", image, at)
		t.Cleanup(func() { _ = exec.Command("umount", "--lazy", at).Run() })
	}
	mount(filepath.Join(dir, "disk"), "64M", storage)
	mount(filepath.Join(storage, "disk"), "16M", volume)
	if err := os.WriteFile(filepath.Join(volume, "data"), []byte("not written yet"), 0o600); err != nil {
		t.Fatal(err)
	}
	run("fsfreeze", "--freeze", storage)
	defer run("fsfreeze", "--unfreeze", storage)
	machine := local(t, "")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := machine.Unmount(ctx, volume); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the unmount ended with %v", err)
	}
}
