package prepare

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

const coreModules = "kernel/net/bridge/bridge.ko.xz:\n"

func TestTheNextKernelGetsItsModules(t *testing.T) {
	const running = "6.12.0-55.9.1.el10_0.x86_64"
	kernels := map[string]bool{"6.12.0-55.el10.x86_64": false, running: true, "6.12.0-124.8.1.el10_1.x86_64": true}
	m := newMachine(t, "dnf")
	m.put("/proc/sys/kernel/osrelease", running)
	m.put("/usr/bin/dnf", "kernel-modules-extra-0:"+running) // what it prints
	for kernel := range kernels {
		m.put("/lib/modules/"+kernel+"/vmlinuz", "")
		m.put("/lib/modules/"+kernel+"/modules.dep", coreModules)
	}
	m.mustPrepare()
	for kernel, want := range kernels {
		got := strings.Contains(m.text("/lib/modules/"+kernel+"/modules.dep"), "br_netfilter")
		if got != want {
			t.Errorf("%s has br_netfilter: %t", kernel, got)
		}
	}
}

func TestAnUnfitMachineGetsNoSoftware(t *testing.T) {
	m := newMachine(t, apt)
	m.task.BeforePreflight = true
	m.put("/sys/fs/cgroup/cgroup.controllers", "cpuset cpu io pids\n")
	m.put("/proc/meminfo", "MemTotal:         927976 kB\n")
	err := m.prepare()
	if err == nil || !strings.Contains(err.Error(), "are off: memory") || !strings.Contains(err.Error(), "906 MB") || m.changes > 0 {
		t.Errorf("got %v after %d changes", err, m.changes)
	}
}

func TestAMachineThatCannotWorkIsRefusedUnchanged(t *testing.T) {
	const index, withoutVXLAN = "/lib/modules/6.12.0-55/modules.dep", "kernel/fs/overlay.ko:\nkernel/net/br_netfilter.ko:\n"
	for name, c := range map[string]struct{ manager, file, content, cause, fix string }{
		"Vault":     {"dnf", index, coreModules, "no repository has the package kernel-modules-extra-6.12.0-55", "dnf upgrade -y kernel && reboot"},
		"Hardened":  {apt, "/etc/modprobe.d/cis.conf", "install overlay /bin/false\n", "forbids the kernel module overlay", "/etc/modprobe.d/cis.conf"},
		"NoVXLAN":   {apt, index, withoutVXLAN, "vxlan is not installed", "linux-modules-extra-raspi"},
		"ThirtyTwo": {apt, "/bin/sh", "\x7fELF\x01\x01\x01", "32-bit system", "64-bit edition"},
	} {
		m := newMachine(t, c.manager)
		m.task.Flannel = true
		m.put("/proc/sys/kernel/osrelease", "6.12.0-55")
		m.put(c.file, c.content)
		fault, refused := errors.AsType[*faults.Fault](m.prepare())
		if !refused || m.changes > 0 {
			t.Fatalf("%s: refused: %t, after %d changes", name, refused, m.changes)
		}
		if fault.Code() != faults.CodePreflight || !strings.Contains(fault.Error(), c.cause) ||
			!strings.Contains(fault.Fixes.Texts()[0], c.fix) {
			t.Errorf("%s: exit code %d: %v: %q", name, fault.Code(), fault, fault.Fixes.Texts())
		}
	}
}

func TestAppArmorGetsRulesOnlyWhereItStacksLabels(t *testing.T) {
	for setting, want := range map[string]bool{"1\n": true, "0\n": false, "": false} {
		m := newMachine(t, apt)
		m.put("/proc/sys/kernel/apparmor_restrict_unprivileged_unconfined", setting)
		m.mustPrepare()
		if got := strings.Contains(m.text(state.AppArmorFile), "peer=**//&@{profile_name}"); got != want {
			t.Errorf("with the setting %q, it has rules: %t", setting, got)
		}
	}
}
