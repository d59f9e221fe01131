package app

import (
	"context"
	"slices"
	"strings"
)

// LockHolder returns the command that is changing this machine, "" for none. It does not try the
// lock, which would make a command fail that begins at that moment. The text of a killed holder stays
// in the file, so the kernel's list decides.
func (m *Machine) LockHolder(ctx context.Context) string {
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
