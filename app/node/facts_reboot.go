package node

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/shared/nodefiles"
)

// readRebootRequired needs BootTime. Distributions say it in different ways, and minimal installations
// of them in none, so any one sign counts.
func (s *survey) readRebootRequired(ctx context.Context) {
	s.RebootRequired = nodefiles.Any(ctx, s.m.Host, "/run/reboot-required") || s.hasNewKernel(ctx) || s.dnfAsksForReboot(ctx)
}

// hasNewKernel reports whether a later kernel has been installed since the boot. One that was there
// before is not the default, and another reboot would not start it.
func (s *survey) hasNewKernel(ctx context.Context) bool {
	const modules = "/lib/modules"
	running := s.text(ctx, "/proc/sys/kernel/osrelease")
	if running == "" || s.BootTime.IsZero() || nodefiles.Any(ctx, s.m.Host, "/run/systemd/container") {
		return false
	}
	installed, _ := s.m.Host.Stat(ctx, modules) // a kernel without modules has none
	return slices.ContainsFunc(installed.Names, func(kernel string) bool {
		// The image has the date of its build, but the index is written on this machine.
		index, err := s.m.Host.Stat(ctx, path.Join(modules, kernel, "modules.dep"))
		isNew := err == nil && index.Changed.After(s.BootTime) && nodeinfo.CompareKernels(kernel, running) > 0
		return isNew && nodefiles.Any(ctx, s.m.Host, "/boot/vmlinuz-"+kernel, path.Join(modules, kernel, "vmlinuz"))
	})
}

// dnfAsksForReboot reads the answer of dnf's plugin, whose exit code does not tell "yes" from a failure.
// Without repositories, dnf contacts no server.
func (s *survey) dnfAsksForReboot(ctx context.Context) bool {
	advice, err := s.probe(ctx, "needs-restarting", "-r")
	if err != nil && advice == "" {
		advice, _ = s.probe(ctx, "dnf", "--disablerepo=*", "needs-restarting", "-r")
	}
	return strings.Contains(advice, "Reboot is required")
}
