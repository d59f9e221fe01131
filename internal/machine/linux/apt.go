package linux

import (
	"context"
	"crypto/md5"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

func apt() PackageManager {
	return PackageManager{
		Name:             "apt-get",
		distributionFile: "/etc/debian_version",
		database:         dpkg{},
		packages: map[string][]string{
			"apparmor_parser": {"apparmor"},
			"arping":          {"iputils-arping"},
			"curl":            {"curl"},
			"haproxy":         {"haproxy"},
			"iptables":        {"iptables"},
			"keepalived":      {"keepalived"},
			"killall":         {"psmisc"},
			"losetup":         {"mount"},
			"modprobe":        {"kmod"},
			"mount":           {"mount"},
			"nft":             {"nftables"},
			"nginx":           {"nginx", "libnginx-mod-stream"},
			"ss":              {"iproute2"},
			"sysctl":          {"procps"},
		},
		CAPackage: "ca-certificates",
		CAFile:    "/etc/ssl/certs/ca-certificates.crt",
		Install: unattended("apt-get", "-q", "install", "-y", "--fix-broken", "--no-install-recommends", "--no-remove",
			"-o", "Dpkg::Options::=--force-confold"),
		Refresh: unattended("apt-get", "-q", "update"),
		Resume:  unattended("dpkg", "--force-confold", "--configure", "--pending"),
		Locked:  []string{"Could not get lock", "locked by another process"},
		reboot:  rebootSigns{file: "/run/reboot-required"},
		advice: &advice{
			distributions: "Debian, Ubuntu",
			install:       "apt-get install",
			reinstall:     "apt-get install --reinstall",
			kubelet: func(version string) string {
				return onlyListRestarts + " apt-get install --allow-downgrades --allow-change-held-packages " +
					"kubelet='" + version + "-*' kubectl='" + version + "-*'"
			},
		},
	}
}

// From Ubuntu 24.04 on, needrestart restarts services unless it is told to only list them.
const onlyListRestarts = "NEEDRESTART_MODE=l"

// unattended returns a command that asks no questions, and restarts no other service.
func unattended(argv ...string) []string {
	env := []string{"env", "DEBIAN_FRONTEND=noninteractive", onlyListRestarts, "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	return append(env, argv...)
}

type dpkg struct{}

func (dpkg) absent(ctx context.Context, m host.Machine, names []string) []string {
	query := []string{"dpkg-query", "--show", "--showformat=${Package}=${db:Status-Status} "}
	out, _ := m.Probe(ctx, append(query, names...)...) // it fails if one name is unknown, but lists the others
	states := strings.Fields(string(out))
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.Contains(states, name+"=installed")
	})
}

func (dpkg) owns(ctx context.Context, m host.Machine, file string) bool {
	_, err := m.Probe(ctx, "dpkg-query", "--search", file)
	return err == nil
}

func (dpkg) isAsShipped(ctx context.Context, m host.Machine, f ConfigFile) (asShipped, known bool) {
	owner := f.Program
	if f.Program == "nginx" {
		owner = "nginx-common"
	}
	out, err := m.Probe(ctx, "dpkg-query", "--show", "--showformat", "${Conffiles}\n", owner)
	if err != nil {
		return false, false
	}
	for line := range strings.Lines(string(out)) {
		if strings.TrimSpace(line) == conffile(f) {
			return true, true
		}
	}
	return false, true
}

// IsAsShippedByDebian is IsAsShipped for a file that hactl replaces only if dpkg has installed it. It
// also accepts a file that an earlier version of the package has left behind.
func IsAsShippedByDebian(ctx context.Context, m host.Machine, f ConfigFile) bool {
	out, _ := m.Probe(ctx, "dpkg-query", "--show", "--showformat=${Conffiles}", f.Program)
	return strings.Contains(string(out), conffile(f))
}

// conffile returns the entry with which dpkg would record the file.
func conffile(f ConfigFile) string { return fmt.Sprintf("%s %x", f.Path, md5.Sum(f.Data)) }

func (dpkg) search() string { return "dpkg -S" }
