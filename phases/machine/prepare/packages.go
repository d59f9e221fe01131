package prepare

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// lockLimit is how long another installation, such as that of cloud-init, may take.
const lockLimit = 10 * time.Minute

// requiredPrograms returns those that the role needs from the distribution.
func (t *Task) requiredPrograms(ctx context.Context) []string {
	var list []string
	if t.isNode() {
		list = []string{"iptables", "sysctl", "ss", "mount", "losetup"}
		if t.Cluster.KubeProxy.Mode == "nftables" {
			list = append(list, "nft")
		}
	}
	if t.isNode() && !t.inContainer(ctx) {
		list = append(list, "modprobe")
		// With AppArmor in the kernel, containerd needs the parser to load its profile.
		if strings.HasPrefix(t.text(ctx, "/sys/module/apparmor/parameters/enabled"), "Y") {
			list = append(list, "apparmor_parser")
		}
	}
	if t.balances() {
		list = append(list, "haproxy", "keepalived", "killall", "curl")
		// arping only adds a check, so a machine that needs no other package does without.
		if t.find(ctx, "keepalived") == "" {
			list = append(list, "arping")
		}
	}
	return list
}

func (t *Task) packageManager(ctx context.Context) linux.PackageManager {
	hasProgram := func(name string) bool { return t.find(ctx, name) != "" }
	return linux.FindPackageManager(ctx, t.Host, hasProgram)
}

// missingPackages returns the names of programs instead if the package manager is unknown.
func (t *Task) missingPackages(ctx context.Context) []string {
	manager := t.packageManager(ctx)
	var missing, pending []string
	if manager.Known() { // no other could finish the installation
		pending = strings.Fields(t.text(ctx, state.PendingPackagesFile))
	}
	for _, program := range t.requiredPrograms(ctx) {
		for _, name := range manager.Packages(program) {
			if t.find(ctx, program) == "" || slices.Contains(pending, name) {
				missing = append(missing, name)
			}
		}
	}
	if manager.CAPackage != "" && !t.exists(ctx, manager.CAFile) {
		missing = append(missing, manager.CAPackage)
	}
	needsPolicy := t.isNode() && t.hasSELinux(ctx)
	if needsPolicy && manager.SELinuxPackage != "" {
		if _, err := t.Host.Probe(ctx, manager.SELinuxQuery...); err != nil {
			missing = append(missing, manager.SELinuxPackage)
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

func packagesPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "packages", Title: "install packages of the distribution",
		Writes: []string{"missing packages, with " + strings.Join(linux.ManagerNames(), " or ")},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			return workflow.DoneIf(len(t.missingPackages(ctx)) == 0, nil)
		},
		Apply: func(ctx context.Context, t *Task) error {
			missing := t.missingPackages(ctx)
			manager := t.packageManager(ctx)
			if !manager.Known() {
				return cannotInstall("programs are missing: "+strings.Join(missing, " "), "install the packages that have them")
			}
			install := func() error { return t.installPackages(ctx, missing...) }
			// Downloads need the CA certificates, and SELinux must know the labels of the binaries before they run.
			needsPackages := slices.Contains(missing, manager.CAPackage) || slices.Contains(missing, manager.SELinuxPackage)
			if !t.DownloadsEarly || t.DryRun || needsPackages {
				return install()
			}
			return t.whileStaging(ctx, install)
		},
	}
}

// cannotInstall returns the fault of a machine with an unknown package manager.
func cannotInstall(what, fix string) error {
	why := errors.New("this machine has neither " + strings.Join(linux.ManagerNames(), " nor "))
	return faults.CodePreflight.Fault(what, why, fix+", with the tools of your distribution", sameAgain)
}

func (t *Task) installPackages(ctx context.Context, names ...string) error {
	manager := t.packageManager(ctx)
	list := strings.Join(names, " ")
	if !manager.Known() {
		return cannotInstall("packages are missing: "+list, "install them, or their equivalents")
	}
	interrupted := t.exists(ctx, state.PendingPackagesFile)
	if err := t.write(ctx, configFile{state.PendingPackagesFile, list + "\n", 0o644}); err != nil {
		return err
	}
	workflow.Report(ctx, manager.Name+" install "+list)
	if interrupted {
		// What this cannot finish, the installation does again or reports.
		_ = t.runManager(ctx, manager, manager.Resume)
	}
	if err := t.runManager(ctx, manager, manager.Refresh); err != nil && ctx.Err() == nil {
		// One dead source fails the update, but the others may have the packages.
		workflow.Warn(ctx, manager.Name+" update failed: "+textfile.Foreign(err.Error()))
	}
	names = manager.Choose(ctx, t.Host, names)
	list = strings.Join(names, " ")
	if err := t.runManager(ctx, manager, slices.Concat(manager.Install, names)); err != nil {
		return faults.CodeFailed.Fault("cannot install the packages "+list, err,
			"see whether the package sources are reachable and the disk has space: "+manager.Name+" install "+list, sameAgain)
	}
	for _, name := range names {
		t.Installed = append(t.Installed, Software{Name: name, From: manager.Name})
	}
	return t.Host.Remove(ctx, state.PendingPackagesFile)
}

// runManager runs a command of the package manager, if it has one, as soon as no other process has its lock.
func (t *Task) runManager(ctx context.Context, manager linux.PackageManager, argv []string) error {
	if len(argv) == 0 {
		return nil
	}
	if len(manager.Locked) == 0 { // it waits by itself
		return t.run(ctx, argv[0], argv[1:]...)
	}
	return wait.For(ctx, lockLimit, wait.Condition{
		What: "the package manager is free", Remote: true,
		Check: func(context.Context) (bool, string, error) {
			_, err := t.Host.Exec(ctx, argv...) // the limit must not end a slow installation
			exit, failed := errors.AsType[*host.ExitError](err)
			if failed && manager.IsLocked(exit.Stderr) {
				return false, "another installation is running", nil
			}
			return true, "", err
		},
	})
}
