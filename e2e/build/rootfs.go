//go:build linux

package build

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// rootPackages are the packages of a node beyond a minimal Debian.
var rootPackages = []string{
	"systemd", "systemd-sysv", "dbus", "iproute2", "iputils-ping", "iptables", "nftables", "kmod", "conntrack",
	"ethtool", "socat", "procps", "ca-certificates", "openssh-server", "curl", "runc",
	"haproxy", "keepalived", "nginx-light", "libnginx-mod-stream", "psmisc",
}

// disabled are services that a test starts if it needs them.
var disabled = []string{"haproxy.service", "keepalived.service", "nginx.service", "ssh.service", "nftables.service"}

// masked are units that are useless on a node, or that would change settings of the
// kernel, which the node shares with the machine.
var masked = []string{
	"systemd-sysctl.service", "systemd-modules-load.service", "systemd-binfmt.service", "proc-sys-fs-binfmt_misc.automount",
	"systemd-udevd.service", "systemd-udev-trigger.service", "systemd-udevd-kernel.socket", "systemd-udevd-control.socket",
	"kmod-static-nodes.service", "sys-kernel-config.mount", "sys-kernel-debug.mount", "sys-kernel-tracing.mount",
	"modprobe@.service", "dev-hugepages.mount", "getty.target", "console-getty.service",
	"systemd-networkd.service", "systemd-networkd.socket", "systemd-pstore.service",
	"apt-daily.timer", "apt-daily-upgrade.timer", "dpkg-db-backup.timer", "e2scrub_all.timer", "e2scrub_reap.service",
	"fstrim.timer", "systemd-tmpfiles-clean.timer", "man-db.timer",
}

// root returns an entry whose directory "root" is the nodes' root file system.
func (b *builder) root(ctx context.Context) (string, error) { return b.rootOf(ctx, nodeSuite()) }

// rootOf is root for any release of Debian.
func (b *builder) rootOf(ctx context.Context, suite string) (string, error) {
	key := digest(suite, b.arch, strings.Join(rootPackages, " "), strings.Join(disabled, " "), strings.Join(masked, " "))
	return b.cache.ensure(ctx, "debian", key, func(ctx context.Context, dir string) error {
		return b.bootstrap(ctx, suite, filepath.Join(dir, "root"))
	})
}

func (b *builder) bootstrap(ctx context.Context, suite, root string) error {
	mirror, err := debianMirror(ctx)
	if err != nil {
		return err
	}
	done := b.log.during(fmt.Sprintf("install Debian %s into a directory", suite), nil)
	defer done()
	// Both installers mount /proc in their target. In a separate mount namespace, the
	// mount ends with the process, even if it is killed.
	private := &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	argv := append([]string{"env"}, proxySettings(ctx)...)
	argv = append(append(argv, installer()...), "--variant=minbase", "--include="+strings.Join(rootPackages, ","), suite, root)
	if mirror != "" {
		argv = append(argv, mirror)
	}
	if err := output(ctx, private, argv...); err != nil {
		return err
	}
	for _, change := range [][]string{append([]string{"disable"}, disabled...), append([]string{"mask"}, masked...)} {
		if err := output(ctx, private, append([]string{"chroot", root, "systemctl"}, change...)...); err != nil {
			return err
		}
	}
	for _, pattern := range []string{"var/cache/apt/archives/*.deb", "var/lib/apt/lists/*", "etc/machine-id", "etc/hostname"} {
		files, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			return err
		}
		for _, file := range files {
			if err := os.RemoveAll(file); err != nil {
				return err
			}
		}
	}
	return nil
}

// installer returns the command that installs Debian into a directory. mmdebstrap is quicker, because
// it lets apt do the work, but not every distribution has it.
func installer() []string {
	if !inPath("mmdebstrap") {
		return []string{"debootstrap"}
	}
	return []string{"mmdebstrap", "--mode=root", "--components=main"}
}

// defaultSuite is the Debian release of the nodes on a machine that does not run Debian.
const defaultSuite = "bookworm"

// nodeSuite returns the Debian release that nodes have unless a lab asks for another.
func nodeSuite() string { return cmp.Or(hostCodename(), defaultSuite) }

// suiteOf returns the code name for Options.Debian.
func suiteOf(release int) (string, error) {
	switch release {
	case 0:
		return nodeSuite(), nil
	case 12:
		return "bookworm", nil
	case 13:
		return "trixie", nil
	}
	return "", fmt.Errorf("the lab has no Debian %d: want 12 or 13", release)
}

// hostCodename returns the Debian release of this machine, or "" on another distribution.
func hostCodename() string {
	data, err := os.ReadFile("/etc/os-release")
	if err != nil {
		return ""
	}
	return debianCodename(string(data))
}

// debianCodename returns the release in an os-release file of Debian, otherwise "".
func debianCodename(osRelease string) string {
	fields := make(map[string]string)
	for line := range strings.Lines(osRelease) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			fields[name] = strings.Trim(value, `"`)
		}
	}
	if fields["ID"] != "debian" {
		return ""
	}
	return fields["VERSION_CODENAME"]
}

// debianMirror returns $HACTL_LAB_MIRROR, or the mirror that this machine's apt uses for
// its own release. On another distribution it returns "", for debootstrap's default.
func debianMirror(ctx context.Context) (string, error) {
	suite := hostCodename()
	if mirror := os.Getenv("HACTL_LAB_MIRROR"); mirror != "" || suite == "" {
		return mirror, nil
	}
	ask := func() (string, error) {
		out, err := exec.CommandContext(ctx, "apt-get", "indextargets",
			"--format", "$(ORIGIN) $(CODENAME) $(COMPONENT) $(SITE)", "Created-By: Packages").Output()
		if err != nil {
			return "", fmt.Errorf("apt-get indextargets: %w", err)
		}
		return parseMirror(out, suite), nil
	}
	if mirror, err := ask(); err != nil || mirror != "" {
		return mirror, err
	}
	// The origin and the code name are known after the lists were downloaded.
	if err := output(ctx, nil, "apt-get", "update"); err != nil {
		return "", err
	}
	mirror, err := ask()
	if err == nil && mirror == "" {
		err = errors.New("apt has no source of origin Debian for " + suite + ": see /etc/apt/sources.list")
	}
	return mirror, err
}

// parseMirror returns the site of the release's main component from lines of
// "origin codename component site".
func parseMirror(lines []byte, suite string) string {
	for scan := bufio.NewScanner(bytes.NewReader(lines)); scan.Scan(); {
		f := strings.Fields(scan.Text())
		if len(f) == 4 && f[0] == "Debian" && f[1] == suite && f[2] == "main" {
			return f[3]
		}
	}
	return ""
}

// proxySettings returns apt's proxies as environment variables for debootstrap,
// which does not read apt's configuration.
func proxySettings(ctx context.Context) []string {
	var env []string
	for _, scheme := range []string{"http", "https"} {
		out, err := exec.CommandContext(ctx, "apt-config", "shell", "PROXY", "Acquire::"+scheme+"::Proxy").Output()
		if err != nil {
			continue
		}
		value := strings.Trim(strings.TrimPrefix(strings.TrimSpace(string(out)), "PROXY="), "'")
		if value != "" && value != "DIRECT" {
			env = append(env, scheme+"_proxy="+value)
		}
	}
	return env
}
