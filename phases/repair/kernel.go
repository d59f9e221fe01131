package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/machine/forwarding"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/node/cnifiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

const (
	bridgeFilter = "net/bridge/bridge-nf-call-iptables"
	// disabledSetting goes before a line that would undo a setting, and makes it a comment.
	disabledSetting = "# disabled by hactl: "
)

// assignment is a line of a sysctl file. Its key has slashes.
type assignment struct {
	file       string
	line       int
	key, value string
}

// assignments reads a file as sysctl.d(5) describes it.
func (t *inspector) assignments(ctx context.Context, file string) (list []assignment) {
	for i, line := range strings.Split(t.text(ctx, file), "\n") {
		key, value, found := strings.Cut(line, "=")
		key = strings.TrimPrefix(strings.TrimSpace(key), "-")
		if !found || key == "" || key[0] == '#' || key[0] == ';' {
			continue
		}
		key = linux.SysctlKey(key)
		if key == "net/ipv4/conf/all/forwarding" { // another name of the same switch
			key = forwarding.IPv4
		}
		list = append(list, assignment{file, i + 1, key, linux.SysctlValue(value)})
	}
	return list
}

// lastAssignments returns, by key, those that sysctl --system leaves in effect.
func (t *inspector) lastAssignments(ctx context.Context) map[string]assignment {
	byName := map[string]string{}
	for _, dir := range []string{"/lib/sysctl.d", "/usr/lib/sysctl.d", "/usr/local/lib/sysctl.d", "/run/sysctl.d", "/etc/sysctl.d"} {
		for _, name := range t.names(ctx, dir) {
			if path.Ext(name) == ".conf" {
				byName[name] = path.Join(dir, name)
			}
		}
	}
	var files []string
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		files = append(files, byName[name])
	}
	last := map[string]assignment{}
	for _, file := range append(files, "/etc/sysctl.conf") {
		for _, a := range t.assignments(ctx, file) {
			last[a.key] = a
		}
	}
	return last
}

// wantedSysctls returns the settings that hactl has made, and forwarding, which every node needs.
func (t *Task) wantedSysctls(ctx context.Context) map[string]string {
	wanted := map[string]string{}
	files := []string{state.ConfiguredSysctls}
	if t.IsNode() {
		files = append(files, state.PreparedSysctls, state.PreparedIPv6Sysctls)
		if t.mustForward(forwarding.IPv4) {
			wanted[forwarding.IPv4] = "1"
		}
		if t.bridgesPods(ctx) {
			wanted[bridgeFilter] = "1"
		}
	}
	for _, file := range files {
		for _, a := range t.assignments(ctx, file) {
			if a.value != "" {
				wanted[a.key] = a.value
			}
		}
	}
	return wanted
}

func (t *Task) examineKernel(ctx context.Context) (list findings) {
	swap, modules := t.Kernel(ctx)
	prepared := len(modules) > 0
	if !prepared && t.bridgesPods(ctx) && !t.exists(ctx, "/proc/sys/net/bridge") {
		modules = []string{"br_netfilter"}
	}
	dropsPermission := func(c change) bool { return allowsSwap.MatchString(c.old) || isUnitFile(c.file) }
	if swap && !slices.ContainsFunc(t.changesOf(ctx, config.KubeletUnit), dropsPermission) {
		list.add(t.found(nodeinfo.KindKernel, "swap", nodeinfo.Changed, "it is on, and the kubelet refuses to start with it").
			breaking(config.KubeletUnit).with(nodeinfo.Write, func(ctx context.Context) error {
			return errors.Join(t.keepCopy(ctx, "/etc/fstab"), t.Prepare(ctx, "swap"))
		}))
	}
	for _, module := range append(modules, t.unloadedModules(ctx)...) {
		list.add(t.found(nodeinfo.KindKernel, "the kernel module "+module, nodeinfo.Missing).
			with(nodeinfo.Start, func(ctx context.Context) error {
				_, err := t.Host.Exec(ctx, "modprobe", module)
				if err == nil && !prepared && slices.Contains(modules, module) {
					return t.addLine(ctx, state.RepairedModules, module)
				}
				if err != nil && prepared && slices.Contains(modules, module) { // the preparation knows its package
					return t.Prepare(ctx, "kernel")
				}
				return err
			}).orElse("install the modules of the running kernel; after a kernel update, reboot"))
	}
	list.add(t.examineNextKernels(ctx))
	wanted, last := t.wantedSysctls(ctx), t.lastAssignments(ctx)
	off, _ := forwarding.IsOff(ctx, t.Host, forwarding.IPv6)
	if off && t.mustForward(forwarding.IPv6) && wanted[forwarding.IPv6] == "" {
		// No remedy: a kernel that begins to forward can lose its default route.
		list.add(t.found(nodeinfo.KindKernel, linux.SysctlName(forwarding.IPv6), nodeinfo.Changed, "it is 0, and must be 1").
			orElse("set net.ipv6.conf.all.forwarding to 1; first set accept_ra to 2 if a router advertises the routes"))
	}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		list.add(t.examineSysctl(ctx, assignment{key: key, value: wanted[key]}, last[key]))
	}
	return list
}

func (t *Task) mustForward(key string) bool {
	return t.IsNode() && slices.Contains(forwarding.Needed(t.Address), key)
}

var allowsSwap = regexp.MustCompile(`failSwapOn: *false|--fail-swap-on=false`)

// bridgesPods reports whether this node's pods are on a bridge, whose traffic to Services needs br_netfilter.
// The runtime uses the first configuration.
func (t *inspector) bridgesPods(ctx context.Context) bool {
	files := cnifiles.List(ctx, t.Host)
	return t.IsNode() && len(files) > 0 && bridgePlugin.MatchString(t.text(ctx, path.Join(cnifiles.Dir, files[0])))
}

var bridgePlugin = regexp.MustCompile(`"type": *"(flannel|bridge)"`)

func (t *Task) addLine(ctx context.Context, file, line string) error {
	text := cmp.Or(t.text(ctx, file), "# Written by hactl node repair.\n")
	if strings.Contains(text, "\n"+line+"\n") {
		return nil
	}
	return t.write(ctx, File{}, host.Content{Path: file, Data: []byte(text + line + "\n")}, 0o644)
}

func (t *Task) examineNextKernels(ctx context.Context) *finding {
	if t.UnequippedKernels == nil {
		return nil
	}
	kernels := textfile.Foreign(strings.Join(t.UnequippedKernels(ctx), ", "))
	if kernels == "" {
		return nil
	}
	f := t.found(nodeinfo.KindKernel, "br_netfilter of the next kernel", nodeinfo.Missing, "the pod network would not work with "+kernels)
	f.Latent = true
	return f.with(nodeinfo.Download, func(ctx context.Context) error { return t.Prepare(ctx, "kernel") }).
		orElse("before the next reboot, install kernel-modules-extra for " + kernels)
}

// unloadedModules returns those that hactl node configure has loaded, and that are gone.
func (t *inspector) unloadedModules(ctx context.Context) (list []string) {
	for line := range strings.Lines(t.text(ctx, state.ConfiguredModules)) {
		name := strings.TrimSpace(line)
		if nodeinfo.ModuleName.Check(name) != nil || t.exists(ctx, "/sys/module/"+strings.ReplaceAll(name, "-", "_")) {
			continue
		}
		// It prints nothing for a module that is built in, or loaded under another name.
		if out, err := t.Host.Probe(ctx, "modprobe", "--dry-run", "--verbose", name); err == nil && len(out) > 0 {
			list = append(list, name)
		}
	}
	return list
}

func (t *Task) examineSysctl(ctx context.Context, want, last assignment) *finding {
	now := t.sysctl(ctx, want.key)
	wrongNow, wrongLater := now != "" && now != want.value, last.file != "" && last.value != want.value
	if !wrongNow && !wrongLater {
		return nil
	}
	f := t.found(nodeinfo.KindKernel, linux.SysctlName(want.key), nodeinfo.Changed)
	f.Latent = !wrongNow
	if wrongNow {
		f.Evidence = append(f.Evidence, fmt.Sprintf("it is %s, and must be %s", textfile.Foreign(now), want.value))
	}
	if wrongLater {
		f.Evidence = append(f.Evidence, fmt.Sprintf("%s:%d sets it to %s whenever the settings are loaded",
			textfile.Foreign(last.file), last.line, textfile.Foreign(last.value)))
	}
	return f.with(nodeinfo.Write, func(ctx context.Context) error { return t.setSysctl(ctx, want) }).
		orElse("set it to " + want.value + " with sysctl -w, and in the files of /etc/sysctl.d")
}

// sysctl returns the value of a setting, "" if it cannot be read.
func (t *inspector) sysctl(ctx context.Context, key string) string {
	value, _ := linux.ReadSysctl(ctx, t.Host, key)
	return value
}

// setSysctl disables the lines that win against a setting, and then sets it, also for the next boot.
func (t *Task) setSysctl(ctx context.Context, want assignment) error {
	for {
		last := t.lastAssignments(ctx)[want.key]
		if last.file == "" || last.value == want.value {
			break
		}
		lines := strings.Split(t.text(ctx, last.file), "\n")
		lines[last.line-1] = disabledSetting + lines[last.line-1]
		edited := host.Content{Path: last.file, Data: []byte(strings.Join(lines, "\n"))}
		if !strings.HasPrefix(last.file, "/etc/") { // a file of a package is overridden under its own name
			edited.Path = path.Join("/etc/sysctl.d", path.Base(last.file))
		}
		if err := t.replace(ctx, File{Path: edited.Path, Mode: 0o644}, edited); err != nil {
			return err
		}
	}
	// Debian 13 no longer reads sysctl.conf at boot.
	source := t.lastAssignments(ctx)[want.key].file
	if source == "" || source == "/etc/sysctl.conf" {
		err := t.addLine(ctx, state.RepairedSysctls, linux.SysctlName(want.key)+" = "+want.value)
		if err != nil {
			return err
		}
	}
	if t.sysctl(ctx, want.key) == want.value {
		return nil
	}
	_, err := t.Host.Exec(ctx, "sysctl", "-w", want.key+"="+want.value)
	return err
}
