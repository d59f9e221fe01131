package node

import (
	"context"
	"path"
	"slices"

	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// readRebootRequired needs BootTime. Distributions say it in different ways, and minimal installations
// of them in none, so any one sign counts.
func (s *survey) readRebootRequired(ctx context.Context) {
	s.RebootRequired = s.hasNewKernel(ctx) || linux.UpdatesNeedReboot(ctx, s.m.Host, probeLimit)
}

// hasNewKernel reports whether a later kernel has been installed since the boot. One that was there
// before is not the default, and another reboot would not start it.
func (s *survey) hasNewKernel(ctx context.Context) bool {
	const modules = "/lib/modules"
	running := s.text(ctx, "/proc/sys/kernel/osrelease")
	if running == "" || s.BootTime.IsZero() || linux.InContainer(ctx, s.m.Host) {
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
