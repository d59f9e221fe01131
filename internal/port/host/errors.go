package host

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/faults"
)

// ExitError reports that a program exited with a code other than zero.
type ExitError struct {
	Argv0  string
	Code   int    // -1 if a signal terminated it
	Stderr string // the last 4 KiB of standard error
}

func (e *ExitError) Error() string {
	how := fmt.Sprintf("%s: exit code %d", e.Argv0, e.Code)
	if e.Code < 0 {
		how = e.Argv0 + ": terminated by a signal"
	}
	if text := strings.TrimSpace(e.Stderr); text != "" {
		how += ": " + text
	}
	return how
}

// UnitError reports that a unit does not exist.
type UnitError struct{ Unit string }

func (e *UnitError) Error() string { return e.Unit + ": the unit does not exist" }

// Fix returns the commands that install the unit and show its status.
func (e *UnitError) Fix() []string {
	return []string{
		"install the package that brings " + e.Unit,
		"then: systemctl daemon-reload && systemctl status " + e.Unit,
	}
}

// JobError reports that a job of the service manager failed.
type JobError struct {
	Unit   string
	Action ServiceAction
	Result string // the service manager's word: "failed", "timeout", "dependency", …
}

func (e *JobError) Error() string {
	return fmt.Sprintf("%s %s: the job ended with %q", e.Action, e.Unit, e.Result)
}

// Fix returns the commands that show why the unit failed.
func (e *JobError) Fix() []string {
	return []string{"systemctl status " + e.Unit, "journalctl -xeu " + e.Unit}
}

// ManagerError reports that the machine's service manager does not answer.
type ManagerError struct{ Err error }

func (e *ManagerError) Error() string { return "systemd does not answer: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *ManagerError) Unwrap() error { return e.Err }

// Fix returns what hactl needs to reach systemd.
func (e *ManagerError) Fix() []string {
	return []string{
		"run hactl as root on a machine whose init is systemd (ps -p 1 -o comm= prints systemd)",
		"in a container, mount /run/systemd and /run/dbus of the machine",
	}
}

// MountedError reports that a path was not removed because a file system is
// mounted on it. Nothing on that file system was removed.
type MountedError struct{ Path string }

func (e *MountedError) Error() string { return e.Path + ": a file system is mounted here" }

// Fix returns the commands that show and undo the mount.
func (e *MountedError) Fix() []string { return faults.Fixes(e.FixActions()).Texts() }

// FixActions returns the same as data.
func (e *MountedError) FixActions() []faults.Action {
	return []faults.Action{
		faults.Here.Run("see what is mounted", "findmnt "+e.Path),
		faults.Here.Run("then, if it is not needed", "umount "+e.Path),
	}
}

// SharedFileError reports that a file did not get another owner because it has
// several names (hard links), which may be those of another program's file.
type SharedFileError struct{ Path string }

func (e *SharedFileError) Error() string {
	return e.Path + ": the file has several names (hard links), so its owner is not changed"
}

// Fix returns the commands that list the names and leave only one.
func (e *SharedFileError) Fix() []string { return faults.Fixes(e.FixActions()).Texts() }

// FixActions returns the same as data.
func (e *SharedFileError) FixActions() []faults.Action {
	return []faults.Action{
		faults.Here.Run("list its names", "find / -xdev -samefile "+e.Path),
		faults.Here.Run("if it belongs here, make it a file of its own",
			"cp -p "+e.Path+" "+e.Path+".new && mv "+e.Path+".new "+e.Path),
		faults.Here.Run("if not", "rm "+e.Path),
	}
}

// ForeignLinkError reports a path that leads through another user's symbolic
// link, in a directory where that user can change it.
type ForeignLinkError struct {
	Path string
	User int64 // the owner's ID
}

func (e *ForeignLinkError) Error() string {
	return fmt.Sprintf("%s is a symbolic link of the user with ID %d, which hactl does not follow", e.Path, e.User)
}

// Fix returns the commands that show the link and make it root's.
func (e *ForeignLinkError) Fix() []string { return faults.Fixes(e.FixActions()).Texts() }

// FixActions returns the same as data.
func (e *ForeignLinkError) FixActions() []faults.Action {
	return []faults.Action{
		faults.Here.Run("see where it leads", "ls -l "+e.Path),
		faults.Here.Run("if that is right", "chown -h root "+e.Path),
		faults.Here.Run("if not", "rm "+e.Path),
	}
}

// LockPath is the lock file that a process holds while it changes this node.
const LockPath = "/run/hactl.lock"

// LockedError reports that another process holds a lock.
type LockedError struct {
	Path string
	// Holder is how that process describes itself, "" if it has not yet
	// written this.
	Holder string
}

func (e *LockedError) Error() string {
	if e.Holder == "" {
		return e.Path + " is held by another process"
	}
	return e.Path + " is held by " + e.Holder
}
