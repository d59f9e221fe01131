package app

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
)

// RenewalCommand is the holder of the lock while the renewal timer works. Other commands wait for it.
const RenewalCommand = "hactl certs auto run"

// patience returns how long a command waits for the holder of the lock. No user can foresee a job that has begun by
// itself, so such a job fails no command.
func patience(holder string) time.Duration {
	runs := func(command string) bool { return strings.HasSuffix(holder, command) }
	switch {
	case runs(SnapshotCommand), runs(RenewalCommand):
		return time.Hour // systemd ends their services by then
	case runs(UpdateCommand), runs(nodeinfo.SyncCommand):
		return time.Minute
	}
	return 0
}

// afterJobs asks for the holder of the lock until the patience with it has ended, or the limit has passed.
func afterJobs(ctx context.Context, limit time.Duration, holder func() string) {
	current := holder()
	if patience(current) == 0 {
		return
	}
	since := time.Now()
	ended := func(context.Context) (bool, string, error) {
		if next := holder(); next != current {
			current = next
			since = time.Now()
		}
		return time.Since(since) >= patience(current), "", nil
	}
	_ = wait.For(ctx, limit, wait.Condition{What: "a background job of hactl ends", Check: ended}) // the caller has the last answer
}

// lockInTurn locks a file, and waits while a background job has the lock.
func lockInTurn(ctx context.Context, local *host.Local, file, holder string) (release func() error, err error) {
	afterJobs(ctx, patience(SnapshotCommand), func() string {
		release, err = local.Lock(ctx, file, holder)
		if locked, is := errors.AsType[*host.LockedError](err); is {
			return locked.Holder
		}
		return ""
	})
	return release, err
}

// LockHolder returns the command that is changing this machine, "" for none. It does not try the
// lock, which would make a command fail that begins at that moment. The text of a killed holder stays
// in the file, so the kernel's list decides.
func (m *Machine) LockHolder(ctx context.Context) (command string) {
	afterJobs(ctx, wait.Connect, func() string {
		command = m.currentHolder(ctx)
		return command
	})
	return command
}

func (m *Machine) currentHolder(ctx context.Context) string {
	holder, _ := m.Host.ReadFile(ctx, LockPath) // no file, no holder
	process, command, found := strings.Cut(strings.TrimSpace(string(holder)), ": ")
	if !found || !m.HasLock(ctx, strings.TrimPrefix(process, "process ")) {
		return ""
	}
	return command
}

// HasLock reports whether the kernel lists an exclusive lock of the process with this ID.
func (m *Machine) HasLock(ctx context.Context, process string) bool {
	want := []string{"FLOCK", "ADVISORY", "WRITE", process}
	locks, _ := m.Host.ReadFile(ctx, "/proc/locks")
	for line := range strings.Lines(string(locks)) {
		if fields := strings.Fields(line); len(fields) > len(want) && slices.Equal(fields[1:1+len(want)], want) {
			return true
		}
	}
	return false
}
