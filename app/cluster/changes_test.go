package cluster_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/phases/health/check"
)

// hasChanged sets what a host answers to hactl node changes.
func (s *site) hasChanged(host string, r machinestate.Report) {
	r.Since = time.Now()
	data, _ := json.Marshal(r)
	s.Machines[host].Disk[clustertest.ChangesFile] = string(data)
}

// callsWith counts the commands that have had a word since a count of all.
func (s *site) callsWith(word string, since int) int {
	return len(slices.DeleteFunc(slices.Clone(s.Calls[since:]), func(argv []string) bool { return !slices.Contains(argv, word) }))
}

var (
	lowerMTU  = machinestate.Change{Area: machinestate.Links, Thing: "the MTU of eth0", How: machinestate.Altered, Was: "1500", Is: "1400"}
	lostRoute = machinestate.Change{Area: machinestate.Routes, Thing: "the route 10.244.0.0/24 via 10.244.0.0 dev flannel.1 onlink", How: machinestate.Gone}
)

func TestOnlyAPassedCheckIsRemembered(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		equal(s, "records after the creation", len(s.Machines), s.callsWith("remember", 0))
		for broken, want := range map[check.Kind]int{check.DNS: 0, "": len(s.Machines)} {
			before := len(s.Calls)
			s.Machines["worker-1"].Breaks = broken
			if _, err := cluster.Check(s.Context(), s.input(), cluster.CheckOptions{Limit: time.Minute}); err != nil {
				s.Fatal(err)
			}
			equal(s, "records with broken "+string(broken), want, s.callsWith("remember", before))
		}
	})
}

func TestRepairAfterAFailedCheck(t *testing.T) {
	edited := machinestate.Report{Files: []string{`line 3 is "- 10.96.0.100"`}, Edited: []string{"kubelet.service"}}
	for name, c := range map[string]struct {
		report machinestate.Report
		helps  bool
		code   faults.Code
		tries  int
		want   string
	}{
		"OwnRoute":       {machinestate.Report{Changes: []machinestate.Change{lostRoute}}, true, 0, 1, "fixed: worker-1: hactl-flannel"},
		"RestartInVain":  {machinestate.Report{Changes: []machinestate.Change{lostRoute}}, false, 1, 1, "gone: the route 10.244.0.0/24"},
		"OwnFile":        {edited, true, 0, 1, "fixed: worker-1: kubelet.service"},
		"InnocentFile":   {edited, false, 1, 1, "10.96.0.100"},
		"OperatorsLink":  {machinestate.Report{Changes: []machinestate.Change{lostRoute, lowerMTU}}, true, 1, 0, "the MTU of eth0 is 1400, and was 1500"},
		"NothingChanged": {machinestate.Report{}, true, 1, 0, "cause  not known"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				s.Machines["worker-1"].Breaks = check.PodToPod
				s.hasChanged("worker-1", c.report)
				s.Before = func(m *clustertest.Machine, command string) error {
					if c.helps && strings.Contains(command, "--suspect") {
						m.Breaks = ""
					}
					return nil
				}
				o := s.repair().exits(c.code, c.want).lacks("  fix  ")
				if c.code != 0 {
					o.lacks("fixed: ")
				}
				equal(s, "remedies", c.tries, s.callsWith("--suspect", 0))
			})
		})
	}
}

func TestStatusMentionsAChangedFile(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].Facts.Changes = []string{`line 9 is new: "maxPods: 200"`}
		s.hasChanged("worker-1", machinestate.Report{Changes: []machinestate.Change{lowerMTU}})
		s.saw(cluster.Status(s.Context(), s.input())).exits(0, "maxPods: 200", "hactl cluster check").lacks("MTU")
		equal(s, "questions about the machines", 0, s.callsWith("changes", 0))
	})
}
