package prepare

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

const bridgeSettings = "/proc/sys/net/bridge"

// sysctl is a kernel setting. Its key has slashes, because names of interfaces may have dots.
type sysctl struct{ key, value string }

func kernelPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "kernel", Title: "load kernel modules and turn on forwarding",
		Writes: []string{state.PreparedModules, state.PreparedSysctls},
		Skip:   unlessNode,
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			todo := len(t.missingModules(ctx)) + len(t.unsetSysctls(ctx)) + len(t.outdated(ctx, t.kernelFiles(ctx)))
			return workflow.DoneIf(todo == 0 && len(t.KernelsWithoutModules(ctx)) == 0, nil)
		},
		Apply: configureKernel,
	}
}

func configureKernel(ctx context.Context, t *Task) error {
	for _, module := range t.missingModules(ctx) {
		if err := t.loadModule(ctx, module); err != nil {
			return offerToGoWithout(module, err)
		}
	}
	if err := t.equipLaterKernels(ctx); err != nil {
		return err
	}
	files := t.outdated(ctx, t.kernelFiles(ctx))
	if err := t.write(ctx, files...); err != nil {
		return err
	}
	if slices.ContainsFunc(files, func(f configFile) bool { return f.path == state.NetworkManagerFile }) {
		t.reloadNetworkManager(ctx)
	}
	for _, s := range t.unsetSysctls(ctx) {
		if err := t.run(ctx, "sysctl", "-w", s.key+"="+s.value); err != nil {
			return faults.CodeFailed.Fault("cannot change the kernel setting "+s.key, err,
				"in a container, make /proc/sys/net writable", sameAgain)
		}
	}
	return nil
}

// reloadNetworkManager makes it read its configuration, which leaves the connections alone.
func (t *Task) reloadNetworkManager(ctx context.Context) {
	const unit = "NetworkManager.service"
	status, err := t.Host.Services().Status(ctx, unit)
	if err == nil && status.Active {
		err = t.Host.Services().ReloadUnit(ctx, unit)
	}
	if err != nil {
		workflow.Warn(ctx, "NetworkManager has not read "+state.NetworkManagerFile+", and may change the pod network's devices: systemctl reload "+unit)
	}
}

// missingModules goes by what a module provides, which also finds one that is built in.
func (t *Task) missingModules(ctx context.Context) []string {
	var missing []string
	if !slices.Contains(strings.Fields(t.text(ctx, "/proc/filesystems")), "overlay") {
		missing = append(missing, "overlay")
	}
	if !t.exists(ctx, bridgeSettings) {
		missing = append(missing, "br_netfilter")
	}
	return append(missing, t.missingPolicyModules(ctx)...)
}

func ipv4Sysctls() []sysctl {
	return []sysctl{{"net/ipv4/ip_forward", "1"}, {"net/bridge/bridge-nf-call-iptables", "1"}}
}

func (t *Task) ipv6Sysctls(ctx context.Context) []sysctl {
	if !t.IPv6 {
		return nil
	}
	var list []sysctl
	// A kernel that forwards drops the routes from router advertisements, unless accept_ra is 2.
	for _, device := range advertisedRoutes(t.text(ctx, "/proc/net/ipv6_route")) {
		list = append(list, sysctl{"net/ipv6/conf/" + device + "/accept_ra", "2"})
	}
	return append(list, []sysctl{
		{"net/ipv6/conf/all/forwarding", "1"}, {"net/ipv6/conf/default/forwarding", "1"},
		{"net/bridge/bridge-nf-call-ip6tables", "1"},
	}...)
}

// advertisedRoutes returns the devices with a default route that the kernel has learned from a
// router advertisement.
func advertisedRoutes(table string) []string {
	const addrconf = 0x40000 // RTF_ADDRCONF in linux/ipv6_route.h
	var devices []string
	for line := range strings.Lines(table) {
		if route := strings.Fields(line); len(route) == 10 && route[1] == "00" {
			if flags, err := strconv.ParseUint(route[8], 16, 32); err == nil && flags&addrconf != 0 {
				devices = append(devices, route[9])
			}
		}
	}
	slices.Sort(devices)
	return slices.Compact(devices)
}

func (t *Task) unsetSysctls(ctx context.Context) []sysctl {
	return slices.DeleteFunc(append(ipv4Sysctls(), t.ipv6Sysctls(ctx)...), func(s sysctl) bool {
		now, _ := t.readSysctl(ctx, s.key) // it may come with a module
		return now == s.value
	})
}

// kernelFiles returns the files that make the settings last.
func (t *Task) kernelFiles(ctx context.Context) []configFile {
	files := []configFile{sysctlConfig(state.PreparedSysctls, ipv4Sysctls())}
	if t.IPv6 {
		files = append(files, sysctlConfig(state.PreparedIPv6Sysctls, t.ipv6Sysctls(ctx)))
	}
	if !t.inContainer(ctx) {
		files = append(files, configFile{state.PreparedModules, header + "overlay\nbr_netfilter\n", 0o644})
	}
	if t.stacksAppArmorLabels(ctx) {
		files = append(files, configFile{state.AppArmorFile, header + stackedLabelRules, 0o644})
	}
	if t.exists(ctx, path.Dir(state.NetworkManagerFile)) {
		devices := []string{"cni0", "flannel*", "cali*", "tunl*", "vxlan*.calico", "wireguard.cali", "wg-v6.cali", "cilium_*"}
		if t.inContainer(ctx) { // elsewhere, a rule of udev keeps NetworkManager from taking the pods' links off the bridge
			devices = append(devices, "veth*")
		}
		unmanaged := "[device-hactl]\nmatch-device=interface-name:" + strings.Join(devices, ";interface-name:") + "\nmanaged=0\n"
		files = append(files, configFile{state.NetworkManagerFile, header + unmanaged, 0o644})
	}
	return files
}

func sysctlConfig(file string, settings []sysctl) configFile {
	text := header
	for _, s := range settings {
		text += s.key + " = " + s.value + "\n"
	}
	return configFile{file, text, 0o644}
}
