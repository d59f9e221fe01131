package prepare

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/wait"
)

const (
	// pendingFile lists the packages whose installation has begun. Their binaries exist before
	// they are configured, so these alone would not show an interruption.
	pendingFile = "/var/cache/hactl-packages.pending"
	// lockLimit is how long another installation, such as that of cloud-init, may take.
	lockLimit = 10 * time.Minute
	apt       = "apt-get"
)

// requirement is a binary with the packages that have it.
type requirement struct{ binary, debian, rhel string }

func (t *Task) requirements(ctx context.Context) []requirement {
	var list []requirement
	if t.isNode() {
		list = []requirement{
			{"iptables", "iptables", "iptables"}, {"sysctl", "procps", "procps-ng"}, {"ss", "iproute2", "iproute"},
			{"mount", "mount", "util-linux"}, {"losetup", "mount", "util-linux"},
		}
		if t.Cluster.KubeProxy.Mode == "nftables" {
			list = append(list, requirement{"nft", "nftables", "nftables"})
		}
	}
	if t.isNode() && !t.inContainer(ctx) {
		list = append(list, requirement{"modprobe", "kmod", "kmod"})
		// With AppArmor in the kernel, containerd needs the parser to load its profile.
		if strings.HasPrefix(t.text(ctx, "/sys/module/apparmor/parameters/enabled"), "Y") {
			list = append(list, requirement{"apparmor_parser", "apparmor", "apparmor-parser"})
		}
	}
	if t.balances() {
		list = append(list, []requirement{
			{"haproxy", "haproxy", "haproxy"}, {"keepalived", "keepalived", "keepalived"},
			{"killall", "psmisc", "psmisc"}, {"curl", "curl", "curl"},
		}...)
		// arping only adds a check, so a machine that needs no other package does without.
		if t.find(ctx, "keepalived") == "" {
			list = append(list, requirement{"arping", "iputils-arping", "iputils"})
		}
	}
	return list
}

// packageManager returns the name of the machine's package manager, "" for an unknown one.
func (t *Task) packageManager(ctx context.Context) string {
	managers := []string{"dnf", "yum", apt}
	if t.exists(ctx, "/etc/debian_version") {
		managers = []string{apt}
	}
	for _, name := range managers {
		if t.find(ctx, name) != "" {
			return name
		}
	}
	return ""
}

func (t *Task) missingPackages(ctx context.Context) []string {
	manager := t.packageManager(ctx)
	var missing []string
	pending := strings.Fields(t.text(ctx, pendingFile))
	for _, r := range t.requirements(ctx) {
		name := r.rhel
		if manager == apt {
			name = r.debian
		}
		if t.find(ctx, r.binary) == "" || slices.Contains(pending, name) {
			missing = append(missing, name)
		}
	}
	if manager == apt && !t.exists(ctx, "/etc/ssl/certs/ca-certificates.crt") {
		missing = append(missing, "ca-certificates")
	}
	if manager != apt && manager != "" && t.isNode() && t.hasSELinux(ctx) {
		if _, err := t.Host.Probe(ctx, "rpm", "-q", "container-selinux"); err != nil {
			missing = append(missing, "container-selinux")
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

func packagesPhase() phases.Phase[Task] {
	return phases.Phase[Task]{
		Name: "packages", Title: "install packages of the distribution",
		Writes: []string{"missing packages, with apt-get or dnf"},
		Observe: func(ctx context.Context, t *Task) (phases.State, error) {
			return phases.DoneIf(len(t.missingPackages(ctx)) == 0, nil)
		},
		Apply: func(ctx context.Context, t *Task) error { return t.installPackages(ctx, t.missingPackages(ctx)...) },
	}
}

func (t *Task) installPackages(ctx context.Context, names ...string) error {
	manager, list := t.packageManager(ctx), strings.Join(names, " ")
	if manager == "" {
		return phases.CodePreflight.Fault("packages are missing: "+list, errors.New("this machine has neither apt-get nor dnf"),
			"install them, or their equivalents, with the tools of your distribution", sameAgain)
	}
	interrupted := t.exists(ctx, pendingFile)
	if err := t.write(ctx, configFile{pendingFile, list + "\n", 0o644}); err != nil {
		return err
	}
	phases.Report(ctx, manager+" install "+list)
	var err error
	if manager == apt {
		if interrupted {
			// What dpkg cannot configure, apt-get installs again or reports.
			_ = t.runDebian(ctx, "dpkg", "--force-confold", "--configure", "--pending")
		}
		err = t.aptInstall(ctx, names)
	} else {
		err = t.run(ctx, manager, append([]string{"install", "-y"}, names...)...)
	}
	if err != nil {
		return phases.CodeFailed.Fault("cannot install the packages "+list, err,
			"see whether the package sources are reachable and the disk has space: "+manager+" install "+list, sameAgain)
	}
	for _, name := range names {
		t.Installed = append(t.Installed, Software{Name: name, From: manager})
	}
	return t.Host.Remove(ctx, pendingFile)
}

func (t *Task) aptInstall(ctx context.Context, names []string) error {
	if err := t.runDebian(ctx, apt, "-q", "update"); err != nil && ctx.Err() == nil {
		// One dead source fails the update, but the others may have the packages.
		phases.Warn(ctx, "apt-get update failed: "+phases.Foreign(err.Error()))
	}
	return t.runDebian(ctx, append([]string{
		apt, "-q", "install", "-y", "--fix-broken", "--no-install-recommends", "--no-remove",
		"-o", "Dpkg::Options::=--force-confold",
	}, names...)...)
}

// runDebian runs apt-get or dpkg as soon as no other process has their lock. They ask no
// questions, and restart no other service.
func (t *Task) runDebian(ctx context.Context, argv ...string) error {
	argv = append([]string{
		"env", "DEBIAN_FRONTEND=noninteractive", "NEEDRESTART_MODE=l", "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
	}, argv...)
	return wait.For(ctx, lockLimit, wait.Condition{
		What: "the package manager is free", Remote: true,
		Check: func(context.Context) (bool, string, error) {
			_, err := t.Host.Exec(ctx, argv...) // the limit must not end a slow installation
			exit, failed := errors.AsType[*host.ExitError](err)
			if failed && (strings.Contains(exit.Stderr, "Could not get lock") || strings.Contains(exit.Stderr, "locked by another process")) {
				return false, "another installation is running", nil
			}
			return true, "", err
		},
	})
}
