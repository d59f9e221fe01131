package host

import (
	"context"
	"io/fs"
	"os/exec"
	"slices"

	"golang.org/x/sys/unix"
)

// unmountInChild runs umount(8), and leaves it behind when ctx ends. The system call cannot be
// interrupted while a device does not answer, and a process with such a thread cannot even exit. If
// the program is missing or fails, the caller makes the call itself, and so learns the reason.
func (l *Local) unmountInChild(ctx context.Context, path, real string, bits int) (unmounted bool, _ error) {
	points, err := l.MountPoints(ctx, path)
	if err != nil || !slices.Contains(points, l.shown(real)) { // a mount point cannot be replaced by a link
		return false, nil
	}
	args := []string{"-c", "-i"} // neither look into the file system, nor call a helper for it
	if bits&unix.MNT_FORCE != 0 {
		args = append(args, "-f")
	}
	if bits&unix.MNT_DETACH != 0 {
		args = append(args, "-l")
	}
	child := exec.Command("umount", append(args, real)...)
	if child.Start() != nil {
		return false, nil
	}
	ended := make(chan error, 1)
	go func() { ended <- child.Wait() }()
	select {
	case err := <-ended:
		return err == nil, nil
	case <-ctx.Done():
		_ = child.Process.Kill()
		return false, &fs.PathError{Op: "unmount", Path: path, Err: context.Cause(ctx)}
	}
}
