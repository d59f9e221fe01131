package reset

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

func (t *Task) removeManifests(ctx context.Context, f *found) error {
	return t.Host.RemoveAll(ctx, f.manifests...)
}

// removeFiles removes certificates, kubeconfig files and what is temporary.
func (t *Task) removeFiles(ctx context.Context, f *found) error {
	if err := t.saveKeys(ctx, f); err != nil {
		return err
	}
	if err := t.Host.RemoveAll(ctx, slices.Concat(f.confs, f.certs, f.tmp)...); err != nil {
		return err
	}
	for _, dir := range f.certDirs {
		var mounted *host.MountedError
		if err := t.Host.Remove(ctx, dir); err != nil && !errors.As(err, &mounted) {
			return err
		}
	}
	return nil
}

// unmount undoes the mounts in the kubelet's directory, the last one first. It
// does not follow links.
func (t *Task) unmount(ctx context.Context, f *found) error {
	for _, p := range f.kubelet {
		info, err := t.Host.Stat(ctx, p)
		if err != nil || info.Link || !info.Mode.IsDir() {
			continue // removed without unmounting
		}
		points, err := t.Host.MountPoints(ctx, p)
		if err != nil {
			return err
		}
		for _, point := range slices.Backward(points) {
			if err := t.unmountOne(ctx, point); err != nil {
				return err
			}
		}
	}
	return nil
}

// unmountLimit is how long one volume may take to be unmounted. One whose storage is gone, such as a
// Ceph whose pods have ended, never is.
const unmountLimit = time.Minute

func (t *Task) unmountOne(ctx context.Context, point string) error {
	limited, cancel := context.WithTimeout(ctx, unmountLimit)
	defer cancel()
	err := t.Host.Unmount(limited, point, t.UnmountFlags...)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case limited.Err() != nil:
		return faults.CodeTimeout.Fault("gave up unmounting "+point+" after "+unmountLimit.String(),
			errors.New("the storage behind it does not answer"), "reboot this machine, and run the same command again")
	}
	return inUse(point, err)
}

func inUse(point string, err error) *faults.Fault {
	return faults.CodeFailed.Fault(point+" cannot be unmounted", err,
		"see which processes use it: fuser -vm "+point,
		"end them and run the same command again",
		"or let it go as soon as nobody uses it any more: a ResetConfiguration with unmountFlags: [MNT_DETACH], given with --config")
}

func (t *Task) emptyKubeletDir(ctx context.Context, f *found) error {
	return t.Host.RemoveAll(ctx, f.kubelet...)
}
