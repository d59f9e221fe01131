package prepare

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/phases"
)

// extraModules and a kernel's release name the package in which RHEL 10 has br_netfilter and the
// matches of iptables. Once it is installed, dnf brings it along with each update of the kernel.
const extraModules = "kernel-modules-extra-"

func (t *Task) runningKernel(ctx context.Context) string {
	return strings.TrimSpace(t.text(ctx, "/proc/sys/kernel/osrelease"))
}

func (t *Task) loadModule(ctx context.Context, module string) error {
	if t.inContainer(ctx) {
		return phases.CodePreflight.Fault("the kernel module "+module+" is not loaded, and this machine is a container", nil,
			"on the container's host: modprobe "+module, sameAgain)
	}
	err := t.run(ctx, "modprobe", module)
	kernel := t.runningKernel(ctx)
	if err != nil && t.packageManager(ctx) == "dnf" {
		err = t.installPackages(ctx, extraModules+kernel)
		if err == nil {
			err = t.run(ctx, "modprobe", module)
		}
	}
	if err != nil {
		return phases.CodeFailed.Fault("cannot load the kernel module "+module, err,
			"install the modules of the running kernel, "+kernel+"; after a kernel update, reboot", sameAgain)
	}
	return nil
}

// KernelsWithoutModules returns the installed kernels that are newer than the running one, and
// lack a package with modules that a node needs. The phase kernel installs it.
func (t *Task) KernelsWithoutModules(ctx context.Context) (list []string) {
	if t.inContainer(ctx) || t.packageManager(ctx) != "dnf" {
		return nil
	}
	running := numbersOf(t.runningKernel(ctx))
	installed, _ := t.Host.Stat(ctx, "/lib/modules")
	for _, kernel := range installed.Names {
		dir := "/lib/modules/" + kernel
		// Variants such as +debug have other packages, and a removed kernel can leave its directory.
		if slices.Compare(numbersOf(kernel), running) <= 0 || strings.Contains(kernel, "+") || !t.exists(ctx, dir+"/vmlinuz") {
			continue
		}
		loadable, err := t.Host.ReadFile(ctx, dir+"/modules.dep")
		if err == nil && !strings.Contains(string(loadable)+t.text(ctx, dir+"/modules.builtin"), "/br_netfilter.ko") {
			list = append(list, kernel)
		}
	}
	return list
}

func (t *Task) equipLaterKernels(ctx context.Context) error {
	kernels := t.KernelsWithoutModules(ctx)
	if len(kernels) == 0 {
		return nil
	}
	return t.installPackages(ctx, prefixed(extraModules, kernels)...)
}

// leadingNumbers matches the part of a kernel's release that orders it, such as 6.12.0-55.9.1.
var leadingNumbers = regexp.MustCompile(`^\d+([.-]\d+)*`)

func numbersOf(kernel string) (list []int) {
	for part := range strings.SplitSeq(strings.ReplaceAll(leadingNumbers.FindString(kernel), "-", "."), ".") {
		number, _ := strconv.Atoi(part)
		list = append(list, number)
	}
	return list
}
