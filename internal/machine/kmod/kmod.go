// Package kmod says whether a machine can load a kernel module. It reads the files that modprobe reads,
// and loads nothing.
package kmod

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	// indexLimit is how much of a kernel's list of modules is read, and settingsLimit of a file in modprobe.d.
	indexLimit    = 16 << 20
	settingsLimit = 1 << 20

	// ExtraPackages says where distributions keep the modules that a minimal installation lacks.
	ExtraPackages = "install the extra modules of the running kernel; on Ubuntu for a Raspberry Pi, they are in linux-modules-extra-raspi"
)

// Running returns the release of the running kernel.
func Running(ctx context.Context, files host.Files) string {
	release, _ := files.ReadFile(ctx, "/proc/sys/kernel/osrelease") // without it, nothing is known of the modules
	return strings.TrimSpace(string(release))
}

func lists(ctx context.Context, files host.Files, kernel, index, module string) (listed, known bool) {
	text, err := files.ReadHead(ctx, path.Join("/lib/modules", kernel, index), indexLimit)
	return strings.Contains(string(text), "/"+module+".ko"), err == nil
}

func isBuiltIn(ctx context.Context, files host.Files, kernel, module string) bool {
	builtIn, _ := lists(ctx, files, kernel, "modules.builtin", module)
	return builtIn
}

// NotInstalled reports whether an installed kernel is known to lack a module.
func NotInstalled(ctx context.Context, files host.Files, kernel, module string) bool {
	loadable, known := lists(ctx, files, kernel, "modules.dep", module)
	return known && !loadable && !isBuiltIn(ctx, files, kernel, module)
}

// Lacks is NotInstalled for the running kernel. A container does not see that kernel's files.
func Lacks(ctx context.Context, files host.Files, module string) bool {
	_, notLoaded := files.Stat(ctx, "/sys/module/"+module)
	if notLoaded == nil || linux.InContainer(ctx, files) {
		return false
	}
	return NotInstalled(ctx, files, Running(ctx, files), module)
}

// settingsDirs are in the order of modprobe.d(5): a file hides those of its name in later directories.
var settingsDirs = []string{"/etc/modprobe.d", "/run/modprobe.d", "/usr/local/lib/modprobe.d", "/usr/lib/modprobe.d", "/lib/modprobe.d"}

// BlockedBy returns the files that keep a module from being loaded at the next boot. Both forms of the
// hardening guides do that: systemd-modules-load obeys "blacklist", and modprobe a command that does nothing.
func BlockedBy(ctx context.Context, files host.Files, module string) (blockers []string) {
	name := strings.ReplaceAll(regexp.QuoteMeta(module), "_", "[-_]")
	blocks := regexp.MustCompile(`(?m)^[ \t]*(blacklist[ \t]+` + name + `|install[ \t]+` + name + `[ \t]+\S*\b(true|false))[ \t\r]*(#.*)?$`)
	var seen []string
	for _, dir := range settingsDirs {
		info, _ := files.Stat(ctx, dir) // most do not exist
		for _, file := range info.Names {
			if path.Ext(file) != ".conf" || slices.Contains(seen, file) {
				continue
			}
			seen = append(seen, file)
			if text, _ := files.ReadHead(ctx, path.Join(dir, file), settingsLimit); blocks.Match(text) {
				blockers = append(blockers, path.Join(dir, file))
			}
		}
	}
	if len(blockers) > 0 && isBuiltIn(ctx, files, Running(ctx, files), module) {
		return nil
	}
	return blockers
}
