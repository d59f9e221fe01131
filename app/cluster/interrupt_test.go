package cluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

// interruptAt calls do as the nth command that changes something begins, and reports whether it has.
func (s *site) interruptAt(n int, do func()) (happened func() bool) {
	s.Before = func(_ *clustertest.Machine, line string) error {
		if strings.Contains(line, "node remember") { // the work is over by then
			return nil
		}
		for _, reads := range []string{"uname", "getent", "sha256sum", "cat ", "facts", "status", " get ", "config print", " plan", "--dry-run", "rm -f", "last-run"} {
			if strings.Contains(line, reads) {
				return nil
			}
		}
		if n--; n == 0 {
			do()
		}
		return nil
	}
	return func() bool {
		s.Before = nil
		return n <= 0
	}
}

func (s *site) powerOffOperator() {
	s.operator.Offline = true
	s.operator.Cut()
}

// Each job is interrupted at each of its commands: in turn by a link that comes back, so that the
// same run must finish, and by the loss of the operator's machine. Removals and exports get both.
func TestInterruptedAtEachCommand(t *testing.T) {
	for name, job := range map[string]struct {
		example, nodes string
		prepare        func(*site)
	}{
		"Create":   {"stacked", "cp-1 cp-2 cp-3 worker-1", func(*site) {}},
		"External": {"external-etcd", "cp-1 cp-2 cp-3 worker-1", func(*site) {}},
		"Upgrade":  {"stacked", "cp-1 cp-2 cp-3 worker-1", func(s *site) { s.createAt("v1.36.5") }},
		"Endpoint": {"stacked", "cp-1 cp-2 cp-3 worker-1", func(s *site) {
			s.apply().exits(0)
			s.edit("Endpoint: 10.0.0.100", "Endpoint: api.example.com")
		}},
		"Port": {"stacked", "cp-1 cp-2 cp-3 worker-1", func(s *site) {
			s.apply().exits(0)
			s.edit(":16443", ":17443")
		}},
		"Retire": {"external-etcd", "cp-1 cp-2 cp-3 worker-1", func(s *site) {
			s.add("etcd-4", "etcd")
			s.apply().exits(0)
			s.markAbsent("etcd-1")
		}},
		"Replace": {"stacked", "cp-2 cp-3 cp-4", func(s *site) {
			s.apply().exits(0)
			s.add("cp-4", "control-plane")
			s.markAbsent("cp-1")
			s.markAbsent("worker-1")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			point := 0
			for more := true; more; point++ {
				if testing.Short() && point%5 != 0 {
					continue
				}
				for _, returns := range []bool{true, false} {
					if name != "Replace" && name != "External" && name != "Retire" && returns != (point%2 == 0) {
						continue
					}
					simulate(t, job.example, func(s *site) {
						job.prepare(s)
						happened := s.interruptAt(point+1, func() {
							s.operator.Offline = !returns
							s.operator.Cut()
						})
						last := s.apply()
						if more = happened(); !returns {
							time.Sleep(40 * time.Second)
							last = s.apply()
						}
						last.exits(0).allRun("v1.37.1")
						equal(s, "nodes", job.nodes, keys(s.Nodes))
						equal(s, "members", 3, len(s.Members))
						equal(s, "tokens", "", keys(s.Tokens))
					})
				}
			}
			t.Logf("%d points", point-1)
		})
	}
}

func TestOnlyTokensOfEarlierRunsAreDeleted(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		s.Tokens = map[string]string{"abcdef": "hactl cluster", "--help": "hactl cluster", "theirs": "cloud-init"}
		s.apply().exits(0)
		equal(s, "commands", []string{"cp-1: hactl token delete abcdef"}, s.Changes)
	})
}

func TestOneOperatorAtATime(t *testing.T) {
	t.Setenv("USER", "alice")
	simulate(t, "stacked", func(s *site) {
		first := s.input()
		link := s.operator
		first.Confirm = func(context.Context, *cluster.Result) error {
			s.apply().exits(5, "alice@").unchanged()
			link.Offline = true
			link.Cut()
			time.Sleep(40 * time.Second)
			s.apply().exits(0)
			link.Offline = false
			return nil
		}
		// The first operator is back, with a plan that is out of date.
		s.saw(cluster.Apply(s.Context(), first)).exits(5, "overtaken by alice@")
	})
}

func TestCtrlCLetsRunningStepsFinish(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		ctx, interrupt := context.WithCancelCause(s.Context())
		defer interrupt(nil)
		s.Before = func(m *clustertest.Machine, line string) error {
			if m.Hostname == "cp-2" && strings.HasPrefix(line, "hactl join") {
				interrupt(app.ErrInterrupted)
			}
			return nil
		}
		s.saw(cluster.Apply(ctx, s.input())).exits(130)
		equal(s, "cp-2 is a member", true, s.Members["cp-2"])
		equal(s, "tokens", "", keys(s.Tokens))
		s.apply().exits(0)
	})
}
