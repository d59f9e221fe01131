package linux

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

func dnf() PackageManager {
	p := redHat("dnf")
	p.Search = []string{"-q", "repoquery"}
	// RHEL 10 has br_netfilter and the matches of iptables there. Once the package is installed, dnf
	// brings it along with each update of the kernel.
	p.ExtraModules = ExtraModules{
		Prefix:    "kernel-modules-extra-",
		NewKernel: "dnf upgrade -y kernel && reboot",
	}
	// From RHEL 9 on, iptables is only a virtual name, for which dnf may pick EPEL's iptables-legacy. That
	// package lags behind iptables-libs, and then blocks all updates.
	p.preferred = map[string]string{"iptables": "iptables-nft"}
	p.reboot = rebootSigns{
		queries: [][]string{
			{"needs-restarting", "-r"},
			{"dnf", "--disablerepo=*", "needs-restarting", "-r"}, // without repositories, dnf contacts no server
		},
		yes: "Reboot is required",
	}
	p.advice = &advice{
		distributions: "Fedora, RHEL",
		install:       "dnf install",
		reinstall:     "dnf reinstall",
		kubelet: func(version string) string {
			return "dnf install --disableexcludes=kubernetes kubelet-" + version + " kubectl-" + version
		},
	}
	return p
}

func yum() PackageManager { return redHat("yum") }

// redHat returns what dnf and yum have in common.
func redHat(name string) PackageManager {
	return PackageManager{
		Name:     name,
		database: rpm{},
		packages: map[string][]string{
			"apparmor_parser": {"apparmor-parser"},
			"arping":          {"iputils"},
			"curl":            {"curl"},
			"haproxy":         {"haproxy"},
			"iptables":        {"iptables"},
			"keepalived":      {"keepalived"},
			"killall":         {"psmisc"},
			"losetup":         {"util-linux"},
			"modprobe":        {"kmod"},
			"mount":           {"util-linux"},
			"nft":             {"nftables"},
			"nginx":           {"nginx", "nginx-mod-stream"},
			"ss":              {"iproute"},
			"sysctl":          {"procps-ng"},
		},
		SELinuxPackage: "container-selinux",
		SELinuxQuery:   []string{"rpm", "-q", "container-selinux"},
		Install:        []string{name, "install", "-y"},
	}
}

type rpm struct{}

func (rpm) absent(ctx context.Context, m host.Machine, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, err := m.Probe(ctx, "rpm", "--query", "--whatprovides", name)
		return err == nil
	})
}

func (rpm) owns(ctx context.Context, m host.Machine, file string) bool {
	_, err := m.Probe(ctx, "rpm", "--query", "--file", file)
	return err == nil
}

func (rpm) search() string { return "rpm -qf" }

func (r rpm) isAsShipped(ctx context.Context, m host.Machine, f ConfigFile) (asShipped, known bool) {
	if !r.owns(ctx, m, f.Path) {
		return false, false
	}
	// It lists all files of the package that differ, and then exits with an error.
	out, err := m.Probe(ctx, "rpm", "--verify", "--nomtime", "--file", f.Path)
	for line := range strings.Lines(string(out)) {
		if strings.HasSuffix(strings.TrimSpace(line), " "+f.Path) {
			return false, true
		}
	}
	verified := err == nil || len(out) > 0
	return verified, true
}
