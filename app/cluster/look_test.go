package cluster_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
)

// failWith makes a host's commands with that word fail.
func (s *site) failWith(host, word string) {
	s.Before = func(m *clustertest.Machine, line string) error {
		if m.Hostname == host && strings.Contains(line, word) {
			return errors.New("it has failed")
		}
		return nil
	}
}

func TestIdleApplyAsksOnce(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		before := len(s.Calls)
		s.apply().exits(0, "Nothing to do.")
		for word, want := range map[string]int{"facts": len(s.Machines), "status": 1, "remember": 0, "changes": 0} {
			calls := slices.DeleteFunc(slices.Clone(s.Calls[before:]), func(argv []string) bool { return !slices.Contains(argv, word) })
			equal(s, "calls of "+word, want, len(calls))
		}
	})
}

func TestFailedSearchCostsNoHost(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.failWith("worker-1", "--diagnose")
		s.set("Hosts", "sysctls: {vm.swappiness: 1}")
		s.apply().exits(0)
		s.ran("worker-1: node configure")
	})
}

func TestPlanAvoidsAMovedAPIServer(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.renumber("cp-1")
		s.failWith("cp-1", "kubectl")
		s.plan().exits(0, "set-address")
	})
}
