package prepare

import (
	"strings"
	"testing"
)

const coreModules = "kernel/net/bridge/bridge.ko.xz:\n"

func TestTheNextKernelGetsItsModules(t *testing.T) {
	const running = "6.12.0-55.9.1.el10_0.x86_64"
	kernels := map[string]bool{"6.12.0-55.el10.x86_64": false, running: true, "6.12.0-124.8.1.el10_1.x86_64": true}
	m := newMachine(t, "dnf")
	m.put("/proc/sys/kernel/osrelease", running)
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
