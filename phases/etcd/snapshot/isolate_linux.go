package snapshot

import (
	"context"
	"errors"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

// runIsolated runs a program in dir, in a network namespace of its own, until ctx ends or hactl
// does. It gets no environment: etcd refuses variables that conflict with its flags.
func runIsolated(ctx context.Context, dir, program string, args ...string) error {
	// The kernel sends the signal when the starting thread ends, see prctl(2).
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.WaitDelay = []string{}, time.Second
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	_, err := cmd.Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return &host.ExitError{Argv0: program, Code: exit.ExitCode(), Stderr: string(exit.Stderr)}
	}
	return err
}
