package cluster_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/phases/health/check"
)

func TestWaitForANodeAsksForFewStatuses(t *testing.T) {
	running(t, func(s *site) {
		s.add("worker-2", "worker")
		var joined time.Time
		statuses := 0
		s.Before = func(m *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl join") {
				joined = time.Now()
			}
			isLate := !joined.IsZero() && time.Since(joined) < time.Minute
			s.Machines["worker-2"].Broken = isLate && s.Nodes["worker-2"] != nil
			if isLate && strings.HasPrefix(line, "hactl status") {
				statuses++
			}
			return nil
		}
		s.apply().exits(0)
		equal(s, "statuses in a minute", 4, statuses)
	})
}

func TestNewHostThatFailsBesideTheCheckStopsNoOther(t *testing.T) {
	running(t, func(s *site) {
		s.addWorkers(3)
		s.set("Hosts", "files: [{from: "+s.writeLocal("motd", "hello")+", to: /etc/motd}]")
		s.failOn("worker-2", "node prepare", errors.New("no mirror answers"))
		s.apply().exits(1, "no mirror answers").ran("worker-3: join")
		s.neverRan("worker-2: hactl join")
		equal(s, "the file of an old host", "hello", s.Machines["cp-2"].Disk["/etc/motd"])
	})
}

func TestCheckThatCanRefuseARunComesBeforeNewHosts(t *testing.T) {
	running(t, func(s *site) {
		s.add("worker-2", "worker")
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}")
		s.failOn("cp-1", "check start", errors.New("no test pod"))
		s.apply().exits(1, "nothing has been changed").unchanged()
	})
}

func TestWaveIsCheckedUnlessAllOfItIsUntouched(t *testing.T) {
	for untouched, want := range map[int32][]string{
		0: {"cp-1", "worker-1", "worker-2,worker-3"},
		2: {"cp-1", "worker-2,worker-3"},
		4: {"cp-1"},
	} {
		running(t, func(s *site) {
			for _, n := range []string{"2", "3", "4"} { // after worker-1
				s.file += "- {name: worker-" + n + ", address: 10.0.0.2" + n + "}\n"
			}
			s.set("Hosts", "maxUnavailable: 2")
			s.apply().exits(0)
			s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}")
			s.Checked = nil
			const planes = 2 // which are refreshed first
			var refreshed atomic.Int32
			in := s.input()
			in.Access.Dialer = amendedDialer{in.Access.Dialer, amendment{"refresh", func(output string) string {
				if refreshed.Add(1) > planes+untouched {
					return output
				}
				return strings.Replace(output, `"result":{}`, `"result":{"untouched":true}`, 1)
			}}}
			s.saw(cluster.Apply(s.Context(), in)).exits(0)
			equal(s, "the checks between the first and the last", want, s.Checked[1:len(s.Checked)-1])
		})
	}
}

// No check follows the later control planes, so that after the first worker is also theirs.
func TestSettingThatBreaksALaterControlPlaneIsTakenBackBeforeAnUpgrade(t *testing.T) {
	for name, result := range map[string]string{"ChangedWorkers": `{}`, "UntouchedWorkers": `{"untouched":true}`} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.addWorkers(2)
				s.createAt("v1.37.0")
				before, hasArrived := len(s.Config.Scheduler.ExtraArgs), false
				s.After = func(change string) {
					hasArrived = hasArrived || strings.HasPrefix(change, "cp-3: hactl node refresh")
					for _, m := range s.Machines {
						m.Breaks = ""
						if hasArrived && len(s.Config.Scheduler.ExtraArgs) > before {
							m.Breaks = check.DNS
						}
					}
				}
				s.set("ClusterConfiguration", `scheduler: {extraArgs: [{name: v, value: "9"}]}`)
				in := s.input()
				in.Access.Dialer = amendedDialer{in.Access.Dialer, amendment{"refresh", func(output string) string {
					return strings.Replace(output, `"result":{}`, `"result":`+result, 1)
				}}}
				s.saw(cluster.Apply(s.Context(), in)).exits(1)
				if len(s.Config.Scheduler.ExtraArgs) != before {
					s.Error("the setting that breaks pods has stayed")
				}
				s.neverRan("hactl upgrade apply")
			})
		})
	}
}
