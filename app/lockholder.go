package app

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/wait"
)

// isBriefJob reports whether the holder of the lock has begun by itself, and usually ends within seconds. No user
// can foresee such a job, so other commands wait for it.
func isBriefJob(holder string) bool {
	runs := func(command string) bool { return strings.HasSuffix(holder, command) }
	return runs(UpdateCommand) || runs(nodeinfo.SyncCommand) || runs(SnapshotCommand)
}

// afterBriefJobs asks for the holder of the lock until that is no brief job, or the limit has passed.
func afterBriefJobs(ctx context.Context, limit time.Duration, holder func() string) {
	if !isBriefJob(holder()) {
		return
	}
	ended := func(context.Context) (bool, string, error) { return !isBriefJob(holder()), "", nil }
	_ = wait.For(ctx, limit, wait.Condition{What: "a background job of hactl ends", Check: ended}) // the caller has the last answer
}

// lockInTurn locks a file, and waits while a brief job has the lock.
func lockInTurn(ctx context.Context, local *host.Local, file, holder string) (release func() error, err error) {
	afterBriefJobs(ctx, time.Minute, func() string {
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
	afterBriefJobs(ctx, wait.Connect, func() string {
		command = m.currentHolder(ctx)
		return command
	})
	return command
}

func (m *Machine) currentHolder(ctx context.Context) string {
	holder, _ := m.Host.ReadFile(ctx, LockPath) // no file, no holder
	process, command, found := strings.Cut(strings.TrimSpace(string(holder)), ": ")
	if !found {
		return ""
	}
	want := []string{"FLOCK", "ADVISORY", "WRITE", strings.TrimPrefix(process, "process ")}
	locks, _ := m.Host.ReadFile(ctx, "/proc/locks")
	for line := range strings.Lines(string(locks)) {
		if fields := strings.Fields(line); len(fields) > len(want) && slices.Equal(fields[1:1+len(want)], want) {
			return command
		}
	}
	return ""
}
