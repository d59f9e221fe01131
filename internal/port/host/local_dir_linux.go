package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is how many symbolic links a path may lead through, as in
// path_resolution(7).
const maxLinks = 40

// openDir opens a directory. It returns a *ForeignLinkError instead of following
// a symbolic link that another user put into the path: one that neither root nor
// this process's user owns, in a directory that others can write to.
func openDir(path string) (*os.File, error) {
	dir, err := openRoot()
	rest := strings.Split(path, "/")
	for links := 0; err == nil && len(rest) > 0; {
		name := rest[0]
		rest = rest[1:]
		if name == "" {
			continue
		}
		var next *os.File
		var target string
		if next, target, err = step(dir, name); err != nil {
			break
		}
		if target == "" {
			dir.Close()
			dir = next
			continue
		}
		if links++; links > maxLinks {
			err = unix.ELOOP
			break
		}
		rest = append(strings.Split(target, "/"), rest...)
		if filepath.IsAbs(target) {
			dir.Close()
			dir, err = openRoot()
		}
	}
	if dir != nil {
		defer dir.Close()
	}
	if err == nil {
		var fd int
		if fd, err = unix.Openat(int(dir.Fd()), ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err == nil {
			return os.NewFile(uintptr(fd), path), nil
		}
	}
	if _, typed := err.(*ForeignLinkError); typed {
		return nil, err
	}
	return nil, &fs.PathError{Op: "open", Path: path, Err: err}
}

func openRoot() (*os.File, error) {
	fd, err := unix.Open("/", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "/"), nil
}

// step opens an entry of dir with O_PATH, or returns the target of a symbolic
// link.
func step(dir *os.File, name string) (entry *os.File, target string, err error) {
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, "", err
	}
	entry = os.NewFile(uintptr(fd), filepath.Join(dir.Name(), name))
	var info, above unix.Stat_t
	if err = unix.Fstat(fd, &info); err == nil && info.Mode&unix.S_IFMT != unix.S_IFLNK {
		return entry, "", nil
	}
	defer entry.Close()
	if err == nil {
		err = unix.Fstat(int(dir.Fd()), &above)
	}
	if err == nil && foreign(info) && (foreign(above) || above.Mode&0o022 != 0) {
		err = &ForeignLinkError{Path: entry.Name(), User: int64(info.Uid)}
	}
	if err != nil {
		return nil, "", err
	}
	text := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, "", text)
	return nil, string(text[:max(n, 0)]), err
}

// foreign reports whether neither root nor this process's user owns a file.
func foreign(info unix.Stat_t) bool { return info.Uid != 0 && int(info.Uid) != os.Geteuid() }
