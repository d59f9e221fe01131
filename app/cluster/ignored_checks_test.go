package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
)

func TestAdviceToIgnoreACheckWorksOnARunningNode(t *testing.T) {
	const flag = "--ignore-preflight-errors"
	configure := func(s *site) { s.set("ClusterConfiguration", `apiServer: {extraArgs: [{name: v, value: "2"}]}`) }
	upgrade := func(s *site) { s.edit(release.Default().Version, release.Default().NewestPatch()) }
	for name, c := range map[string]struct {
		host, command string
		change        func(*site)
	}{
		"Apply":        {host: "cp-1", command: "hactl apply", change: configure},
		"Refresh":      {host: "cp-2", command: "hactl node refresh", change: configure},
		"UpgradeApply": {host: "cp-1", command: "hactl upgrade apply", change: upgrade},
		"UpgradeNode":  {host: "worker-1", command: "hactl upgrade node", change: upgrade},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				c.change(s)
				s.Before = func(m *clustertest.Machine, line string) error {
					if m.Hostname != c.host || !strings.HasPrefix(line, c.command) || strings.Contains(line, flag+" SystemVerification") {
						return nil
					}
					const fix = "or, if this is intentional: " + flag + "=SystemVerification"
					return faults.CodePreflight.Fault("the kernel is too old", nil, fix)
				}
				if o := s.apply(); o.code == 0 || !strings.Contains(o.text, "ignorePreflightErrors: [SystemVerification]") {
					s.Fatalf("exit code %d:\n%s", o.code, o.text)
				}
				s.edit("name: "+c.host+",", "name: "+c.host+", nodeRegistration: {ignorePreflightErrors: [NumCPU, systemverification]},")
				s.apply().exits(0).neverRan("NumCPU")
			})
		})
	}
}

// With all, an upgrade would overwrite manual changes, and make no backup.
func TestIgnoringAllChecksIsOnlyForNewNodes(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.in.AllowOutage = true
		s.edit("name: cp-1,", "name: cp-1, nodeRegistration: {ignorePreflightErrors: [all]},")
		s.apply().exits(0)
		s.edit(release.Default().Version, release.Default().NewestPatch())
		s.apply().exits(0).ran("cp-1: upgrade apply")
		s.neverRan("--ignore-preflight-errors")
	})
}
