//go:build linux

package build

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
)

// ErrHost means that this machine or this user cannot run a lab.
var ErrHost = errors.New("the lab cannot run here")

// CheckHost returns ErrHost unless this process is root on Linux.
func CheckHost() error {
	switch {
	case runtime.GOOS != "linux":
		return fmt.Errorf("%w: it needs Linux, and this is %s", ErrHost, runtime.GOOS)
	case os.Geteuid() != 0:
		return fmt.Errorf("%w: it needs root, and this is user %d; use sudo", ErrHost, os.Geteuid())
	}
	return nil
}

// hostTools maps the programs that the lab runs on the machine itself to their
// Debian packages.
var hostTools = []struct{ program, pkg string }{
	{"mmdebstrap", "mmdebstrap"},
	{"systemd-nspawn", "systemd-container"},
	{"nsenter", "util-linux"},
	{"mount", "mount"},
}

// InspectHost returns the packages that a build would install on this machine, or
// ErrHost if no lab can run here. It changes nothing.
func InspectHost(ctx context.Context) ([]string, error) {
	if err := CheckHost(); err != nil {
		return nil, err
	}
	isolated := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID}
	if err := output(ctx, isolated, "true"); err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, fmt.Errorf("%w: it must create namespaces; use a machine or a privileged container: %w", ErrHost, err)
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrHost, err)
	}
	if !writableCgroups(string(mounts)) {
		return nil, fmt.Errorf("%w: it needs writable control groups below /sys/fs/cgroup", ErrHost)
	}
	return missingPackages()
}

// writableCgroups reports whether a mount table has a writable cgroup hierarchy.
func writableCgroups(mounts string) bool {
	for line := range strings.Lines(mounts) {
		f := strings.Fields(line)
		if len(f) > 3 && strings.HasPrefix(f[2], "cgroup") && strings.HasPrefix(f[3], "rw") {
			return true
		}
	}
	return false
}

// missingPackages returns the packages of the hostTools that are not in PATH, or
// ErrHost if there is no apt-get to install them.
func missingPackages() ([]string, error) {
	var programs, packages []string
	for _, t := range hostTools {
		hasSubstitute := t.program == "mmdebstrap" && inPath("debootstrap")
		if !inPath(t.program) && !hasSubstitute {
			programs, packages = append(programs, t.program), append(packages, t.pkg)
		}
	}
	if !inPath("apt-get") && len(programs) > 0 {
		return nil, fmt.Errorf("%w: install %s with your package manager", ErrHost, strings.Join(programs, ", "))
	}
	return packages, nil
}

func inPath(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// prepareHost checks the machine, then names and installs the missing packages.
func prepareHost(ctx context.Context, log *reporter) error {
	missing, err := InspectHost(ctx)
	if err != nil || len(missing) == 0 {
		return err
	}
	log.printf("install on this machine, with apt-get: %s", strings.Join(missing, " "))
	install := append([]string{"apt-get", "install", "-y", "--no-install-recommends"}, missing...)
	if output(ctx, nil, install...) == nil {
		return nil
	}
	// The package lists of a fresh machine are empty or old.
	if err := output(ctx, nil, "apt-get", "update"); err != nil {
		return err
	}
	return output(ctx, nil, install...)
}

// output runs a command without showing its output. On failure, the error ends with
// the last lines of the output.
func output(ctx context.Context, attr *syscall.SysProcAttr, argv ...string) error {
	var both bytes.Buffer
	command := exec.CommandContext(ctx, argv[0], argv[1:]...)
	command.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C.UTF-8")
	command.Stdout, command.Stderr = &both, &both
	command.SysProcAttr = attr
	if err := command.Run(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(argv, " "), err, lastLines(both.String(), 12))
	}
	return nil
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
