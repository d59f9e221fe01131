package host

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/hactl/hactl/config/textfile"
)

// watchedDir is the name of directories in which the kubelet looks for
// static pods; their temporary files are in the parent directory.
const watchedDir = "manifests"

// newDirMode is the mode of parent directories that WriteFile creates.
const newDirMode fs.FileMode = 0o700

// Local is the machine that hactl runs on.
type Local struct {
	root    string
	systemd systemd
	writing sync.Mutex // a write removes the temporary files of earlier ones
	// creating has a *sync.Mutex for each path of Create, in the place of writing: large
	// files are written at the same time.
	creating sync.Map
}

// NewLocal returns the machine. With a root other than "/" or "", all paths
// of Files are below it, but absolute symbolic links still lead out of it, and
// programs and units are those of the running system. The caller must call
// Close.
func NewLocal(root string) *Local {
	if root == "" {
		root = "/"
	}
	l := &Local{root: root}
	l.systemd.Actions = l.systemd.act
	return l
}

// Close closes the connection to the service manager, if there is one.
func (l *Local) Close() { l.systemd.close() }

// Services returns systemd over D-Bus; it connects at the first call.
func (l *Local) Services() Services { return &l.systemd }

func (l *Local) real(ctx context.Context, op, path string) (string, error) {
	path, err := checkPath(ctx, op, path)
	if err != nil {
		return "", err
	}
	return filepath.Join(l.root, path), nil
}

// maxFileSize is the most that ReadFile holds in memory, in bytes.
const maxFileSize = 256 << 20

// ReadFile implements Files. It refuses a file above 256 MiB, and more than 4 MiB from
// a pipe or a device.
func (l *Local) ReadFile(ctx context.Context, path string) ([]byte, error) {
	real, err := l.real(ctx, "open", path)
	if err != nil {
		return nil, err
	}
	return textfile.ReadRaw(real, maxFileSize)
}

// ReadHead implements Files.
func (l *Local) ReadHead(ctx context.Context, path string, most int) ([]byte, error) {
	real, err := l.real(ctx, "open", path)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(real, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe must not block it
	if err != nil {
		return nil, err
	}
	var head bytes.Buffer
	info, err := f.Stat()
	if err == nil {
		head.Grow(int(min(info.Size(), int64(max(most, 0)))) + bytes.MinRead)
		_, err = head.ReadFrom(io.LimitReader(f, int64(most)))
	}
	return head.Bytes(), errors.Join(err, f.Close())
}

// Open implements Files.
func (l *Local) Open(ctx context.Context, path string) (File, error) {
	real, err := l.real(ctx, "open", path)
	if err != nil {
		return nil, err
	}
	return os.OpenFile(real, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe must not block it
}

// Stat implements Files.
func (l *Local) Stat(ctx context.Context, path string) (Info, error) {
	real, err := l.real(ctx, "stat", path)
	if err != nil {
		return Info{}, err
	}
	link, err := os.Lstat(real)
	if err != nil {
		return Info{}, err
	}
	target := link
	if link.Mode()&fs.ModeSymlink != 0 {
		target, err = os.Stat(real)
	}
	if err != nil {
		return Info{}, err
	}
	info := Info{Mode: target.Mode(), Size: target.Size(), Owner: ownerOf(target), Link: link.Mode()&fs.ModeSymlink != 0}
	if !target.IsDir() {
		info.Changed = target.ModTime()
		return info, nil
	}
	info.Size, info.Names = 0, []string{}
	dir, err := os.Open(real)
	if err != nil {
		return Info{}, err
	}
	names, err := dir.Readdirnames(-1)
	info.Names = append(info.Names, names...)
	slices.Sort(info.Names)
	return info, errors.Join(err, dir.Close())
}

// WriteFile implements Files. A symbolic link at path is replaced.
func (l *Local) WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error {
	real, err := l.real(ctx, "write", path)
	if err != nil {
		return err
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	dir := filepath.Dir(real)
	if err := mkdirAll(dir, newDirMode); err != nil {
		return err
	}
	if filepath.Base(dir) == watchedDir {
		err := replace(filepath.Dir(dir), real, data, perm.Perm())
		if !errors.Is(err, syscall.EXDEV) {
			return err
		}
		// The directory is a mount of its own. The kubelet ignores files
		// whose name starts with a dot (pkg/kubelet/config/file.go, v1.37).
	}
	return replace(dir, real, data, perm.Perm())
}

// Create implements Files.
func (l *Local) Create(ctx context.Context, path string, perm fs.FileMode, write func(io.Writer) error) error {
	real, err := l.real(ctx, "create", path)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(real); err == nil {
		return &fs.PathError{Op: "create", Path: path, Err: syscall.EEXIST}
	}
	if err := l.Mkdir(ctx, filepath.Dir(path), newDirMode); err != nil {
		return err
	}
	entry, _ := l.creating.LoadOrStore(real, new(sync.Mutex))
	lock := entry.(*sync.Mutex)
	lock.Lock()
	defer lock.Unlock()
	temp, err := writeTemp(filepath.Dir(real), real, write, perm.Perm(), nil)
	if err != nil {
		return err
	}
	if err := l.Rename(ctx, filepath.Join(filepath.Dir(path), filepath.Base(temp)), path); err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return nil
}

// replace writes the file by way of a temporary file in tempDir.
func replace(tempDir, path string, data []byte, perm fs.FileMode) error {
	temp, err := writeTemp(tempDir, path, content(data), perm, nil)
	if err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return syncDir(filepath.Dir(path))
}

// writeTemp writes the new content of the file at path to a temporary file in
// tempDir, syncs it and returns its path. If it fails, it leaves none. It removes
// those of processes that were killed in this function: they may hold keys.
// Without owner, the file belongs to this process's user.
func writeTemp(tempDir, path string, write func(io.Writer) error, perm fs.FileMode, owner *Owner) (name string, err error) {
	prefix := TempPrefix(filepath.Base(path))
	if err := removeLeft(tempDir, prefix); err != nil {
		return "", err
	}
	temp, err := os.CreateTemp(tempDir, prefix+"*")
	if err != nil {
		return "", err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(temp.Name()))
		}
	}()
	err = write(temp)
	if err == nil && owner != nil {
		err = temp.Chown(int(owner.User), int(owner.Group))
	}
	if err == nil {
		err = temp.Chmod(perm)
	}
	if err == nil {
		err = temp.Sync()
	}
	return temp.Name(), errors.Join(err, temp.Close())
}

// content returns a function that writes data.
func content(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

// ReplaceFiles implements Files.
func (l *Local) ReplaceFiles(ctx context.Context, files ...Content) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	var temps, paths []string
	removeTemps := func(err error) error {
		for _, temp := range temps {
			err = errors.Join(err, os.Remove(temp))
		}
		return err
	}
	for _, f := range files {
		real, err := l.real(ctx, "replace", f.Path)
		if err == nil {
			real, err = filepath.EvalSymlinks(real)
		}
		if err != nil {
			return removeTemps(err)
		}
		temp, err := writeBeside(real, f.Data)
		if err != nil {
			return removeTemps(err)
		}
		temps, paths = append(temps, temp), append(paths, real)
	}
	for i, file := range paths {
		if err := os.Rename(temps[0], file); err != nil {
			return removeTemps(err)
		}
		temps = temps[1:]
		if i == len(paths)-1 || filepath.Dir(file) != filepath.Dir(paths[i+1]) {
			if err := syncDir(filepath.Dir(file)); err != nil {
				return removeTemps(err)
			}
		}
	}
	return nil
}

// writeBeside writes a temporary file next to an existing file, with its mode and
// owner.
func writeBeside(path string, data []byte) (temp string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", &fs.PathError{Op: "replace", Path: path, Err: fs.ErrInvalid}
	}
	owner := ownerOf(info)
	return writeTemp(filepath.Dir(path), path, content(data), info.Mode().Perm(), &owner)
}

// removeLeft removes this user's files in dir whose names begin with prefix.
// What another user or program put there holds no key of this one.
func removeLeft(dir, prefix string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), prefix) || !e.Type().IsRegular() {
			continue
		}
		if info, err := e.Info(); err != nil || ownerOf(info).User != int64(os.Geteuid()) {
			continue
		}
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Mkdir implements Files.
func (l *Local) Mkdir(ctx context.Context, path string, perm fs.FileMode) error {
	real, err := l.real(ctx, "mkdir", path)
	if err != nil {
		return err
	}
	return mkdirAll(real, perm.Perm())
}

// mkdirAll is os.MkdirAll with the exact mode, whatever the umask, and synced
// to disk.
func mkdirAll(path string, perm fs.FileMode) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return nil
	case err == nil:
		return &fs.PathError{Op: "mkdir", Path: path, Err: syscall.ENOTDIR}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	parent := filepath.Dir(path)
	if err := mkdirAll(parent, perm); err != nil {
		return err
	}
	err = os.Mkdir(path, perm)
	if errors.Is(err, fs.ErrExist) { // another process was faster
		if info, statErr := os.Stat(path); statErr == nil && info.IsDir() {
			return nil
		}
	}
	if err != nil {
		return err
	}
	// Where another user can write to the parent, a link may be here by now.
	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(dir.Chmod(perm), dir.Close()); err != nil {
		return err
	}
	return syncDir(parent)
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Remove implements Files.
func (l *Local) Remove(ctx context.Context, path string) error {
	real, err := l.real(ctx, "remove", path)
	if err != nil {
		return err
	}
	err = os.Remove(real)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, syscall.EBUSY):
		return &MountedError{Path: path}
	case err != nil:
		return err
	}
	return syncDir(filepath.Dir(real))
}

// checkPath returns the cleaned path. It returns an error if ctx has ended or
// the path is not absolute.
func checkPath(ctx context.Context, op, path string) (string, error) {
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	if !filepath.IsAbs(path) {
		return "", &fs.PathError{Op: op, Path: path, Err: fs.ErrInvalid}
	}
	return filepath.Clean(path), nil
}

// below reports whether path is dir or below it.
func below(path, dir string) bool {
	return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/")
}

// TempPrefix returns the prefix of WriteFile's temporary files for a file with
// this name. They are left behind if the process is killed.
func TempPrefix(name string) string { return "." + name + ".hactl-" }
