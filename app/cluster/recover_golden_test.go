package cluster_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

// situations bring a cluster into need of a recovery, and return its snapshot. They set the flags of the command.
var situations = map[string]func(s *site, prefix string) cluster.Snapshot{
	"lost-quorum": func(s *site, prefix string) cluster.Snapshot {
		s.apply().exits(0)
		s.in.Lost = []string{prefix + "1", prefix + "2"}
		s.powerOff(s.in.Lost...)
		return cluster.Snapshot{}
	},
	"returned-alone": func(s *site, prefix string) cluster.Snapshot {
		s.apply().exits(0)
		s.powerOff(prefix+"1", prefix+"2")
		s.recoverWithout(prefix+"1", prefix+"2").exits(0)
		s.powerOn(prefix + "1")
		s.in.Lost = []string{prefix + "1", prefix + "2"}
		return cluster.Snapshot{}
	},
	"returned-chosen": func(s *site, prefix string) cluster.Snapshot {
		s.apply().exits(0)
		s.powerOff(prefix+"1", prefix+"2")
		s.recoverWithout(prefix+"1", prefix+"2").exits(0)
		s.powerOn(prefix+"1", prefix+"2")
		s.in.Lost = []string{prefix + "3"}
		return cluster.Snapshot{}
	},
	"going-back": func(s *site, _ string) cluster.Snapshot {
		from := s.withOldSnapshot()
		s.in.AllowDataLoss = true
		return from
	},
	"rolling-back": func(s *site, _ string) cluster.Snapshot {
		from := s.withOldSnapshot()
		s.killedBefore("recover --yes", func() outcome { return s.goBackTo(from) })
		s.in.Rollback = true
		return cluster.Snapshot{}
	},
	"restored": func(s *site, _ string) cluster.Snapshot {
		from := s.withOldSnapshot()
		s.killedBefore("renumber-pods", func() outcome { return s.goBackTo(from) })
		s.in.AllowDataLoss = true
		return from
	},
}

var (
	timeOfRun = regexp.MustCompile(`2000-01-01 \d\d:\d\d|20000101T\d{6}Z|ID [0-9a-f]{6}|age +\S+`)
	// adviceLine matches the lines of a status that are no table, and scriptLine those of a plan that other tests run.
	adviceLine = regexp.MustCompile(`^ *(problem:|why|fix|etcd has) `)
	scriptLine = regexp.MustCompile(`^ *(sh -e?c|kubectl) `)
)

func TestStatusAndPlanOfEachRecovery(t *testing.T) {
	for example, prefix := range memberPrefixes {
		var text strings.Builder
		for _, name := range slices.Sorted(maps.Keys(situations)) {
			simulate(t, example, func(s *site) {
				from := situations[name](s, prefix)
				flags := s.in
				s.in.Lost, s.in.AllowDataLoss, s.in.Rollback = nil, false, false
				lines := slices.DeleteFunc(slices.Collect(strings.Lines(s.diagnose().text)), func(line string) bool { return !adviceLine.MatchString(line) })
				s.in = flags
				lines = append(lines, slices.DeleteFunc(slices.Collect(strings.Lines(s.recoverPlan(from).exits(0).text)), scriptLine.MatchString)...)
				text.WriteString("# " + name + "\n" + timeOfRun.ReplaceAllString(strings.ReplaceAll(strings.Join(lines, ""), s.dir, ""), "…") + "\n")
			})
		}
		goldentest.Check(t, "recoveries-"+example+".golden", text.String())
	}
}
