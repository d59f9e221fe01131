package prepare

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/kmod"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/shell"
)

// checkModules refuses a new node that could not load the modules it needs, now or after a reboot.
func (t *Task) checkModules(ctx context.Context) error {
	if t.inContainer(ctx) {
		return nil
	}
	modules := []string{"overlay", "br_netfilter"}
	if t.Flannel {
		modules = append(modules, "vxlan")
	}
	for _, module := range modules {
		if files := kmod.BlockedBy(ctx, t.Host, module); len(files) > 0 {
			return blockedModule(module, files)
		}
		if !kmod.Lacks(ctx, t.Host, module) {
			continue
		}
		if err := t.checkExtraModules(ctx, module); err != nil {
			return err
		}
	}
	return t.checkPolicyModules(ctx)
}

// checkPolicyModules is checkModules for the modules that a cluster can do without.
func (t *Task) checkPolicyModules(ctx context.Context) (err error) {
	if !t.Policies {
		return nil
	}
	for _, module := range netpolicy.Modules() {
		if files := kmod.BlockedBy(ctx, t.Host, module); len(files) > 0 {
			err = blockedModule(module, files)
		} else if kmod.Lacks(ctx, t.Host, module) {
			err = t.checkExtraModules(ctx, module)
		}
		if err != nil {
			return offerToGoWithout(module, err)
		}
	}
	return nil
}

// offerToGoWithout adds a fix if only NetworkPolicies need the module.
func offerToGoWithout(module string, err error) error {
	if fault, is := errors.AsType[*faults.Fault](err); is && slices.Contains(netpolicy.Modules(), module) {
		return fault.With(faults.Say(netpolicy.GoOnWithout))
	}
	return err
}

// missingPolicyModules returns the modules that a package with extra modules has yet to bring.
func (t *Task) missingPolicyModules(ctx context.Context) []string {
	return slices.DeleteFunc(netpolicy.Modules(), func(module string) bool { return !t.Policies || !kmod.Lacks(ctx, t.Host, module) })
}

func blockedModule(module string, files []string) error {
	pattern := "/^[[:space:]]*(install|blacklist)[[:space:]]+" + strings.ReplaceAll(module, "_", "[-_]") + "([[:space:]]|$)/s/^/# /"
	return faults.CodePreflight.Fault("this machine forbids the kernel module "+module+", which a node needs",
		errors.New(textfile.Foreign(strings.Join(files, ", "))+" blocks it")).With(
		faults.Here.Run("exempt it from your hardening, and disable those lines", shell.Quote(append([]string{"sed", "-i", "-E", pattern}, files...)...)),
		faults.Say(sameAgain))
}

// checkExtraModules refuses a missing module that hactl cannot install. Even the repositories may no
// longer have it: Rocky Linux and AlmaLinux move the packages of earlier minor releases to a vault.
func (t *Task) checkExtraModules(ctx context.Context, module string) error {
	manager := t.packageManager(ctx)
	extra := manager.ExtraModules
	if extra.Prefix == "" {
		return faults.CodePreflight.Fault("the kernel module "+module+" is not installed", nil, kmod.ExtraPackages, sameAgain)
	}
	name := extra.Prefix + kmod.Running(ctx, t.Host)
	search := slices.Concat([]string{t.find(ctx, manager.Name)}, manager.Search, []string{name})
	offered, err := t.Host.Probe(ctx, search...)
	if err != nil || strings.TrimSpace(string(offered)) != "" { // the installation reports a repository that does not answer
		return nil
	}
	return faults.CodePreflight.Fault("the kernel module "+module+" is not installed, and cannot be for the running kernel",
		errors.New("no repository has the package "+name)).With(
		faults.Here.Run("boot a kernel that they have", extra.NewKernel), faults.Say(sameAgain))
}

func (t *Task) loadModule(ctx context.Context, module string) error {
	if t.inContainer(ctx) {
		return faults.CodePreflight.Fault("the kernel module "+module+" is not loaded, and this machine is a container", nil,
			"on the container's host: modprobe "+module, sameAgain)
	}
	err := t.run(ctx, "modprobe", module)
	kernel := kmod.Running(ctx, t.Host)
	prefix := t.packageManager(ctx).ExtraModules.Prefix
	if err != nil && prefix != "" {
		err = t.installPackages(ctx, prefix+kernel)
		if err == nil {
			err = t.run(ctx, "modprobe", module)
		}
	}
	if err != nil {
		return faults.CodeFailed.Fault("cannot load the kernel module "+module, err,
			"install the modules of the running kernel, "+kernel+"; after a kernel update, reboot", sameAgain)
	}
	return nil
}

// KernelsWithoutModules returns the installed kernels that are newer than the running one, and
// lack a package with modules that a node needs. The phase kernel installs it.
func (t *Task) KernelsWithoutModules(ctx context.Context) (list []string) {
	if t.inContainer(ctx) || t.packageManager(ctx).ExtraModules.Prefix == "" {
		return nil
	}
	running := kmod.Running(ctx, t.Host)
	installed, _ := t.Host.Stat(ctx, "/lib/modules")
	for _, kernel := range installed.Names {
		// Variants such as +debug have other packages, and a removed kernel can leave its directory.
		if nodeinfo.CompareKernels(kernel, running) <= 0 || strings.Contains(kernel, "+") || !t.exists(ctx, "/lib/modules/"+kernel+"/vmlinuz") {
			continue
		}
		if kmod.NotInstalled(ctx, t.Host, kernel, "br_netfilter") {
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
	return t.installPackages(ctx, prefixed(t.packageManager(ctx).ExtraModules.Prefix, kernels)...)
}
