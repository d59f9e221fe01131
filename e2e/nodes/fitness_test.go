//go:build linux

package nodes

import (
	"strings"
	"testing"
)

func TestEachObstacleHasItsRemedy(t *testing.T) {
	disk := fileSystem{dir: "/", free: 20e9, holdsOverlays: true, holdsSystems: true}
	laptop := traits{processors: 2, memory: 3.9e9, state: disk, cache: disk, firstRun: true}
	worst := laptop
	cases := map[string]func(*traits){
		"two processors":           func(m *traits) { m.processors = 1 },
		"give it 4 GB":             func(m *traits) { m.memory = 2e9 },
		"cgroup_enable=memory":     func(m *traits) { m.missingControllers = []string{"memory"} },
		"modprobe -a br_netfilter": func(m *traits) { m.missingModules = []string{"br_netfilter"} },
		"on its host":              func(m *traits) { m.crowdedGroup = true },
		"ext4":                     func(m *traits) { m.state.holdsOverlays = false },
		"HACTL_LAB_STATE":          func(m *traits) { m.state.free = 1e9 },
		"nodev":                    func(m *traits) { m.cache.holdsSystems = false },
		"HACTL_LAB_CACHE":          func(m *traits) { m.cache.free = 6e9 },
	}
	for remedy, spoil := range cases {
		machine := laptop
		spoil(&machine)
		spoil(&worst)
		got := machine.obstacles()
		if len(got) != 1 || !strings.Contains(got[0], remedy) {
			t.Errorf("got %q, want one obstacle with %q", got, remedy)
		}
	}
	if len(worst.obstacles()) != len(cases) {
		t.Errorf("not all obstacles are named together: %q", worst.obstacles())
	}
}
