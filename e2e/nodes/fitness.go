//go:build linux

package nodes

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/e2e/build"
)

const (
	conntrackSettings = "/proc/sys/net/netfilter/nf_conntrack_max"
	// leastMemory is what remains of 4 GB beside the kernel, in bytes.
	leastMemory = 3.5e9
	// firstRunSpace is for the downloads, the builds and Go's caches, in bytes.
	firstRunSpace = 10e9
)

// traits are what decides whether this machine can run nodes.
type traits struct {
	processors int
	memory     float64 // bytes
	// missingControllers and missingModules cannot be enabled or loaded.
	missingControllers, missingModules []string
	// crowdedGroup says that this is a container whose root group has processes, on cgroup v2.
	crowdedGroup bool
	state, cache fileSystem
	firstRun     bool
}

// InspectMachine returns the settings that a lab would change on this machine, or build.ErrHost
// with everything that would keep its nodes from running. It changes nothing.
func InspectMachine(ctx context.Context) (changes []string, _ error) {
	groups, err := findHierarchies()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", build.ErrHost, err)
	}
	t, err := readTraits(ctx, groups)
	if err != nil {
		return nil, err
	}
	obstacles := t.obstacles()
	if len(obstacles) > 0 {
		return nil, fmt.Errorf("%w:\n- %s", build.ErrHost, strings.Join(obstacles, "\n- "))
	}
	for _, s := range groups.settings() {
		_, fits := s.read()
		if !fits {
			changes = append(changes, s.change)
		}
	}
	return changes, nil
}

func (t traits) obstacles() (list []string) {
	if t.processors < 2 {
		list = append(list, "a control plane needs two processors; give this machine another one")
	}
	if t.memory < leastMemory {
		list = append(list, fmt.Sprintf("this machine has %.1f GB of memory; give it 4 GB", t.memory/1e9))
	}
	for _, name := range t.missingControllers {
		list = append(list, fmt.Sprintf("the cgroup controller %s is off; on the kernel's command line, "+
			"replace cgroup_disable=%[1]s with cgroup_enable=%[1]s, and reboot", name))
	}
	if t.crowdedGroup {
		list = append(list, "this container cannot pass on cgroup controllers; run the lab on its host, or in a virtual machine")
	}
	if len(t.missingModules) > 0 {
		names := strings.Join(t.missingModules, " ")
		list = append(list, "these kernel modules cannot be loaded: "+names+"; install kmod and the running kernel's modules, "+
			"or reboot after a kernel update; for a container, run on its host: modprobe -a "+names)
	}
	if !t.state.holdsOverlays {
		list = append(list, t.state.dir+" cannot hold the nodes' disks; set HACTL_LAB_STATE to a directory on ext4, XFS or Btrfs")
	}
	if t.state.free < labSpace {
		list = append(list, t.state.tooFull(labSpace, "HACTL_LAB_STATE"))
	}
	if !t.cache.holdsSystems {
		list = append(list, t.cache.dir+" is mounted with nodev or noexec; set HACTL_LAB_CACHE to another directory")
	}
	if t.firstRun && t.cache.free < firstRunSpace {
		list = append(list, t.cache.tooFull(firstRunSpace, "HACTL_LAB_CACHE"))
	}
	return list
}

func readTraits(ctx context.Context, groups hierarchies) (traits, error) {
	cache, err := build.CacheDir()
	if err != nil {
		return traits{}, err
	}
	var system unix.Sysinfo_t
	noSystem := unix.Sysinfo(&system)
	t := traits{
		processors: runtime.NumCPU(), memory: float64(system.Totalram) * float64(system.Unit),
		missingControllers: groups.missingControllers(), missingModules: missingModules(ctx),
		// The machine's own root group has no type.
		crowdedGroup: exists(cgroupRoot+"/cgroup.type") && len(words(cgroupRoot+"/cgroup.procs")) > 0,
		firstRun:     !exists(cache),
	}
	var noState, noCache error
	t.state, noState = fileSystemOf(stateRoot())
	t.cache, noCache = fileSystemOf(cache)
	return t, errors.Join(noSystem, noState, noCache, context.Cause(ctx))
}

func (h hierarchies) missingControllers() []string {
	available := words(cgroupRoot + "/cgroup.controllers")
	if !h.unified {
		available = []string{"io"} // version 1 has no controller of that name
		for _, mount := range h.mounts {
			available = append(available, strings.Split(filepath.Base(mount), ",")...)
		}
	}
	return slices.DeleteFunc(slices.Clone(controllers), func(name string) bool { return slices.Contains(available, name) })
}

func missingModules(ctx context.Context) (missing []string) {
	present := map[string]bool{
		"overlay":      slices.Contains(words("/proc/filesystems"), "overlay"),
		"br_netfilter": exists(bridgeSettings),
		"nf_conntrack": exists(conntrackSettings),
	}
	// These leave no trace if they are built in, so only the kernel's list of modules can tell.
	if exists("/lib/modules/" + kernelRelease()) {
		for _, name := range []string{"veth", "nf_tables", "nft_compat", "xt_comment", "xt_conntrack", "xt_statistic"} {
			present[name] = exists("/sys/module/" + name)
		}
	}
	for name, loaded := range present {
		if !loaded && exec.CommandContext(ctx, "modprobe", "--dry-run", name).Run() != nil {
			missing = append(missing, name)
		}
	}
	slices.Sort(missing)
	return missing
}

func kernelRelease() string { return strings.Join(words("/proc/sys/kernel/osrelease"), "") }
