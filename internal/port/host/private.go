package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
)

// privatePerm is the mode of files that WritePrivate writes.
const privatePerm fs.FileMode = 0o600

// NotPrivateError reports a directory in which another user could read or
// replace private keys.
type NotPrivateError struct {
	Path string
	// Mode has the permission bits, Owner is the directory's.
	Mode  fs.FileMode
	Owner Owner
}

func (e *NotPrivateError) Error() string {
	if e.foreign() {
		return fmt.Sprintf("%s belongs to another user: its owner has ID %d", e.Path, e.Owner.User)
	}
	return fmt.Sprintf("other users can read %s: its mode is %04o", e.Path, e.Mode.Perm())
}

// foreign reports whether neither root nor this process's user owns it.
func (e *NotPrivateError) foreign() bool {
	return e.Owner.User != 0 && e.Owner.User != int64(os.Geteuid())
}

// Fix returns how to get a private directory.
func (e *NotPrivateError) Fix() []string {
	other := "name a directory that does not exist yet"
	if e.foreign() {
		return []string{other}
	}
	return []string{"chmod 700 " + e.Path, "or " + other}
}

// CheckPrivate returns a *NotPrivateError if a directory that Stat described
// belongs to a user other than root and the one that hactl runs as, or if other
// users can access it.
func CheckPrivate(path string, info Info) error {
	e := &NotPrivateError{Path: path, Mode: info.Mode, Owner: info.Owner}
	if e.foreign() || info.Mode.Perm()&0o077 != 0 {
		return e
	}
	return nil
}

// WritePrivate implements Files.
func (l *Local) WritePrivate(ctx context.Context, dir string, files map[string][]byte) error {
	real, err := l.real(ctx, "write", dir)
	if err != nil {
		return err
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	if err := mkdirAll(real, newDirMode); err != nil {
		return err
	}
	root, err := os.OpenRoot(real)
	if err != nil {
		return err
	}
	defer root.Close()
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	// This is the directory that is written to, whatever the path leads to now.
	if err := CheckPrivate(dir, Info{Mode: info.Mode(), Owner: ownerOf(info)}); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := writeInside(root, name, files[name]); err != nil {
			return fmt.Errorf("write %s: %w", path.Join(dir, name), err)
		}
	}
	return nil
}

// writeInside writes a file below a private directory.
func writeInside(root *os.Root, name string, data []byte) error {
	have, err := root.ReadFile(name)
	switch {
	case err == nil && bytes.Equal(have, data):
		return root.Chmod(name, privatePerm)
	case err == nil:
		return fs.ErrExist
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	dir := path.Dir(name)
	if err := root.MkdirAll(dir, newDirMode); err != nil {
		return err
	}
	// An interrupted run may have left half of it.
	temp := path.Join(dir, TempPrefix(path.Base(name))+"new")
	if err := root.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := root.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, privatePerm)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err := errors.Join(err, file.Chmod(privatePerm), file.Sync(), file.Close()); err != nil {
		return errors.Join(err, root.Remove(temp))
	}
	if err := root.Rename(temp, name); err != nil {
		return errors.Join(err, root.Remove(temp))
	}
	for ; ; dir = path.Dir(dir) { // up to the directory that is surely synced
		if err := syncInside(root, dir); err != nil || dir == "." {
			return err
		}
	}
}

func syncInside(root *os.Root, name string) error {
	dir, err := root.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// WritePrivate implements Files.
func (o *Overlay) WritePrivate(ctx context.Context, dir string, files map[string][]byte) error {
	if err := o.Mkdir(ctx, dir, newDirMode); err != nil {
		return err
	}
	info, err := o.Stat(ctx, dir)
	if err == nil {
		err = CheckPrivate(dir, info)
	}
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file := path.Join(dir, name)
		have, err := o.ReadFile(ctx, file)
		if err == nil && !bytes.Equal(have, files[name]) {
			err = &fs.PathError{Op: "write", Path: file, Err: fs.ErrExist}
		}
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			err = o.WriteFile(ctx, file, files[name], privatePerm)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
