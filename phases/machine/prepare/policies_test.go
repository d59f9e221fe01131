package prepare

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
)

func TestKernelWithoutIPSetNamesTheWayWithoutPolicies(t *testing.T) {
	for manager, reason := range map[string]string{apt: "no package has it", "dnf": "the package with extra modules lacks it"} {
		const running = "6.12.0-55"
		m := newMachine(t, manager)
		m.task.Policies = true
		m.put("/proc/sys/kernel/osrelease", running)
		m.put("/lib/modules/"+running+"/modules.dep", "kernel/fs/overlay.ko:\nkernel/net/br_netfilter.ko:\n")
		if manager == "dnf" {
			m.put("/usr/bin/dnf", "kernel-modules-extra-0:"+running) // what it prints
		}
		err := m.prepare()
		fault, is := errors.AsType[*faults.Fault](err)
		if !is || !strings.Contains(fault.Error(), "ip_set") || !slices.Contains(fault.Fixes.Texts(), netpolicy.GoOnWithout) {
			t.Errorf("%s: got %v", reason, err)
		}
	}
}
