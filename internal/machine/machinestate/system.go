package machinestate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/machine/linux"
)

// passingSysctl matches the settings that the kernel changes by itself, those that repeat another thing,
// and directories that reading would mount.
var passingSysctl = regexp.MustCompile(`^kernel/(ns_last_pid|tainted|random|sched_domain|perf_|hung_task_warnings|\w+_next_id|hostname)|` +
	`^fs/binfmt_misc|^net/netfilter/nf_log|^net/ipv6/conf/[^/]+/mtu|^net/ipv[46]/neigh/[^/]+/(base_reachable|retrans)_time$`)

// sysctls returns the settings that root can write, which leaves out the counters, and that every user can
// read, which leaves out the keys.
func (r reader) sysctls(ctx context.Context) Things {
	const ownerWrites, allRead, valueLimit = 0o200, 0o004, 256
	things := Things{}
	var walk func(key string)
	walk = func(key string) {
		ofNeighbors := path.Base(path.Dir(key)) == "neigh" && path.Base(key) != "default"
		if ofNeighbors || isPodLink(path.Base(key)) || passingSysctl.MatchString(key) {
			return
		}
		info, _ := r.host.Stat(ctx, linux.SysctlPath(key)) // it may have just gone
		for _, name := range info.Names {
			walk(key + "/" + name)
		}
		if !info.Mode.IsRegular() || info.Mode&ownerWrites == 0 || info.Mode&allRead == 0 {
			return
		}
		if value, err := r.host.ReadHead(ctx, linux.SysctlPath(key), valueLimit); err == nil {
			things[linux.SysctlName(key)] = string(value)
		}
	}
	for _, top := range []string{"net", "fs", "kernel", "user", "vm"} {
		walk(top)
	}
	delete(things, "kernel.core_pattern") // a command line, which may have secrets
	return things
}

const theHostName = "the host name"

func (r reader) kernel(ctx context.Context) Things {
	things := Things{}
	for name, file := range map[string]string{
		"the kernel": "/proc/sys/kernel/osrelease", theHostName: "/proc/sys/kernel/hostname",
		"the list of processors": "/sys/devices/system/cpu/online", "the list of cgroup controllers": "/sys/fs/cgroup/cgroup.controllers",
		"the list of security modules": "/sys/kernel/security/lsm", "the enforcement of SELinux": "/sys/fs/selinux/enforce",
	} {
		if value := r.text(ctx, file); value != "" {
			things[name] = value
		}
	}
	spaces, _ := linux.SwapSpaces(ctx, r.host) // what cannot be read is left out
	for _, space := range spaces {
		if path.IsAbs(space) {
			things["the swap space "+space] = ""
		}
	}
	return things
}

func (r reader) modules(ctx context.Context) Things {
	things := Things{}
	for _, words := range rows(r.text(ctx, "/proc/modules")) {
		things["the kernel module "+words[0]] = ""
	}
	return things
}

const theKubeletVersion = "the version of the kubelet"

// programs returns those that a node runs. Their sizes tell builds apart. Only the kubelet, whose version must
// fit the cluster, is asked for it: running them all would be slow.
func (r reader) programs(ctx context.Context) Things {
	things := Things{}
	describe := func(name, file string) bool {
		info, err := r.host.Stat(ctx, file)
		if err == nil {
			things[name] = fmt.Sprintf("%s with %d bytes and mode %04o", file, info.Size, info.Mode.Perm())
		}
		return err == nil
	}
	for _, name := range []string{
		"kubelet", "containerd", "containerd-shim-runc-v2", "crio", "runc", "crun", "etcd", "kine", "haproxy", "nginx", "keepalived",
		"iptables", "nft", "ip", "conntrack", "mount", "umount", "modprobe", "systemctl", "apparmor_parser",
	} {
		for _, dir := range []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
			if describe("the program "+name, path.Join(dir, name)) {
				break
			}
		}
	}
	if out, err := r.host.Probe(ctx, "kubelet", "--version"); err == nil && len(out) > 0 {
		things[theKubeletVersion] = strings.TrimSpace(strings.TrimPrefix(string(out), "Kubernetes "))
	}
	const pluginDir = "/opt/cni/bin"
	for _, name := range r.names(ctx, pluginDir) {
		describe("the CNI plugin "+name, path.Join(pluginDir, name))
	}
	return things
}

func (r reader) services(ctx context.Context) Things {
	out, err := r.host.Probe(ctx, "systemctl", "list-units", "--type=service", "--state=running", "--plain", "--no-legend")
	if err != nil {
		return nil
	}
	things := Things{}
	for _, words := range rows(string(out)) {
		// These come with logins and single commands.
		if !strings.Contains(words[0], "@") && !hasPrefix(words[0], "run-", "hactl-check-") {
			things["the running service "+words[0]] = ""
		}
	}
	return things
}

// runtime returns the files that the runtime reads for each pod or image. They may have passwords, so each
// has only a sum that is too short to confirm a guess.
func (r reader) runtime(ctx context.Context) Things {
	const networks, registries = "/etc/cni/net.d", "/etc/containerd/certs.d"
	things, dirs := Things{}, []string{networks}
	for _, registry := range r.names(ctx, registries) {
		dirs = append(dirs, path.Join(registries, registry))
	}
	for _, dir := range dirs {
		for _, name := range r.names(ctx, dir) {
			if slices.Contains([]string{".conf", ".conflist", ".json", ".toml", ".crt"}, path.Ext(name)) {
				file := path.Join(dir, name)
				things[file] = fmt.Sprintf("a file with the sum %.2x", sha256.Sum256([]byte(r.text(ctx, file))))
			}
		}
	}
	return things
}
