// Package host is the port to the machine: its files, commands and services.
// Phases change the machine only through this package, so a dry run is the
// same phases over an Overlay.
package host

import (
	"context"
	"io"
	"io/fs"
	"time"
)

// Host is one machine.
//
// Errors for a path that does not exist satisfy errors.Is(err,
// fs.ErrNotExist). All methods are safe for concurrent use.
type Host interface {
	Files
	Owners
	Commands
	Mounts
	// Services returns the machine's service manager.
	Services() Services
}

// Files is the machine's file system. Paths must be absolute.
type Files interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
	// ReadHead reads at most the first most bytes of the file.
	ReadHead(ctx context.Context, path string, most int) ([]byte, error)
	// Open returns a file that may be larger than the memory. The caller closes it.
	Open(ctx context.Context, path string) (File, error)
	// Stat follows symbolic links.
	Stat(ctx context.Context, path string) (Info, error)
	// WriteFile replaces the file atomically: readers see the old content or
	// the new, even after a power failure. Missing parent directories are
	// created with mode 0700. If the kubelet watches the file's directory for
	// manifests, the temporary file is outside it.
	WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error
	// Create is WriteFile for a new file that may be larger than the memory: its
	// content is what write writes. The error is fs.ErrExist if the path exists, or
	// that of write; then there is no file.
	Create(ctx context.Context, path string, perm fs.FileMode, write func(io.Writer) error) error
	// ReplaceFiles replaces the content of files that exist and keeps their
	// modes and owners. A symbolic link is kept, and its target replaced. All new
	// contents are on the disk before the first file is replaced, in the order of
	// the list, so that readers see a mixture for no longer than a rename. The
	// error is that of a missing file before anything is changed.
	ReplaceFiles(ctx context.Context, files ...Content) error
	// Mkdir creates the directory and its missing parents, all with perm. It
	// does not change a directory that exists.
	Mkdir(ctx context.Context, path string, perm fs.FileMode) error
	// WritePrivate writes files into dir, by their slash-separated names below
	// it. Files have mode 0600, and directories that it creates 0700. If dir
	// belongs to another user or other users can access it, the error is a
	// *NotPrivateError. It replaces nothing: the error is fs.ErrExist if there
	// is a file with other content. No symbolic link leads it out of dir, even
	// if another user can replace dir itself while it runs.
	WritePrivate(ctx context.Context, dir string, files map[string][]byte) error
	// Remove removes a file or an empty directory, even if the power fails. A
	// missing path is not an error; a mount point gives a *MountedError.
	Remove(ctx context.Context, path string) error
	// RemoveAll removes paths and everything below them, in this order, even
	// if the power fails after it has returned; one call for many paths is
	// faster than many calls. It does not follow symbolic links below a path; a
	// parent that another user's link leads to gives a *ForeignLinkError. A
	// mount point gives a *MountedError, even if the mount is made while it
	// runs: unmount first. A missing path is not an error. After an error, some
	// may be removed.
	RemoveAll(ctx context.Context, paths ...string) error
	// Rename moves a file, a directory tree or a symbolic link atomically,
	// even if the power fails. It never replaces: if newPath exists, the error
	// is fs.ErrExist. The parent of newPath must exist. A parent that another
	// user's link leads to gives a *ForeignLinkError. A move to another file
	// system gives syscall.EXDEV, a move of a mount point syscall.EBUSY.
	Rename(ctx context.Context, oldPath, newPath string) error
}

// File is an open file.
type File interface {
	io.Reader
	io.ReaderAt
	io.Closer
}

// Content is the new content of a file.
type Content struct {
	Path string
	Data []byte
}

// Owners changes the owners of files. Files and directories that WriteFile and
// Mkdir create belong to the user that hactl runs as, even if WriteFile
// replaces a file of another user.
type Owners interface {
	// Chown sets the owner and the mode of a file or a directory, but not of
	// the directory's entries. It follows symbolic links.
	Chown(ctx context.Context, path string, owner Owner, perm fs.FileMode) error
	// ChownTree sets the owner of a directory and of everything below it, and
	// changes no mode. A symbolic link at path is followed, one below it is
	// left alone, even if another user exchanges files for links while it
	// runs. In a directory that others than root can write to, a file of another
	// owner that has several names (hard links) gives a *SharedFileError: one of
	// them can be a file of the system. It is not an error if an entry vanishes.
	// After an error, some entries may be changed.
	ChownTree(ctx context.Context, path string, owner Owner) error
}

// Owner is a user and a group by their IDs. The zero Owner is root.
type Owner struct {
	User, Group int64
}

// Mounts are the file systems that are mounted on the machine.
type Mounts interface {
	// MountPoints lists the mount points at dir and below it, oldest mount
	// first. A path appears once for each mount on it. Symbolic links in dir
	// are resolved. The list is empty if dir does not exist.
	MountPoints(ctx context.Context, dir string) ([]string, error)
	// Unmount undoes the latest mount on path. It never follows a symbolic
	// link at path. It is not an error if nothing is mounted there.
	Unmount(ctx context.Context, path string, flags ...UnmountFlag) error
}

// UnmountFlag is the name of a flag of umount2(2).
type UnmountFlag string

// The flags of umount2(2). Unmount always sets UnmountNoFollow.
const (
	UnmountForce    UnmountFlag = "MNT_FORCE"
	UnmountDetach   UnmountFlag = "MNT_DETACH"
	UnmountExpire   UnmountFlag = "MNT_EXPIRE"
	UnmountNoFollow UnmountFlag = "UMOUNT_NOFOLLOW"
)

// Info describes a file or a directory.
type Info struct {
	Mode  fs.FileMode // with the type bits
	Size  int64
	Owner Owner
	// Changed is when a file's content was last written, zero for a directory.
	Changed time.Time
	// Link is set if the path itself is a symbolic link; all other fields
	// describe its target.
	Link bool
	// Names are the sorted entries of a directory, nil for a file.
	Names []string
}

// Commands runs programs. argv[0] is looked up in PATH; a program that does
// not exist gives an error with errors.Is(err, exec.ErrNotFound). They return
// standard output; an *ExitError has the exit code and the end of standard
// error. Secrets must not be in argv.
type Commands interface {
	// Probe runs a program that changes nothing.
	Probe(ctx context.Context, argv ...string) ([]byte, error)
	// Exec runs a program that may change the machine.
	Exec(ctx context.Context, argv ...string) ([]byte, error)
}

// Services is the machine's service manager. Names are unit names with
// their suffix ("kubelet.service").
type Services interface {
	// Status returns Exists false and no error for a unit that does not
	// exist.
	Status(ctx context.Context, unit string) (ServiceStatus, error)
	// Start returns when the service manager reports that the unit is
	// started.
	Start(ctx context.Context, unit string) error
	Stop(ctx context.Context, unit string) error
	// Pause tells the running unit's process to end, and does not wait for that. The service manager starts it again
	// after the unit's RestartSec; if it would not, the unit goes on running. One that is not running gives a *JobError.
	Pause(ctx context.Context, unit string) error
	// Restart also starts a unit that is not running.
	Restart(ctx context.Context, unit string) error
	Enable(ctx context.Context, unit string) error // includes a Reload, unless the unit is enabled already
	// ReloadUnit makes the running unit reread its configuration without
	// interrupting its work. A unit that is not running gives a *JobError.
	ReloadUnit(ctx context.Context, unit string) error
	// Reload makes the service manager reread unit files.
	Reload(ctx context.Context) error
}

// ServiceStatus is the state of a unit.
type ServiceStatus struct {
	Exists  bool
	Active  bool // running
	Failed  bool // given up, or between restarts after a failure
	Enabled bool
	// Detail is the service manager's own name of the state ("activating/auto-restart").
	Detail string
	// Started is when the unit last became active, zero if it never did.
	Started time.Time
	// Changed is when its state last changed, which a reload does too.
	Changed time.Time
	// PulledIn says that another unit starts it, so that it need not be enabled.
	PulledIn bool
	// NeedsReload says that its files have changed since the service manager has read them, and
	// Rejected that it cannot be started with those that it has read.
	NeedsReload, Rejected bool
	// Restarts counts automatic restarts since the unit was started.
	Restarts int
	// Unknown says why nothing of this is known, nil if it is. Only an overlay
	// sets it, over a service manager that does not answer: it assumes a unit
	// that exists and does not run.
	Unknown error
}
