package cluster_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
)

func (s *site) briefStatus() outcome {
	s.Helper()
	r, err := cluster.Status(s.Context(), s.input())
	noError(s, err)
	r.Brief = true
	return s.saw(r, nil)
}

func TestHealthyStatusFitsAScreen(t *testing.T) {
	for _, shape := range []string{"single", "stacked", "external-etcd"} {
		t.Run(shape, func(t *testing.T) {
			simulate(t, shape, func(s *site) {
				s.apply().exits(0)
				text := s.briefStatus().exits(0, "-v 1").text
				if lines := strings.Count(text, "\n"); lines > 20+max(len(s.Machines), 4) {
					s.Errorf("%d lines:\n%s", lines, text)
				}
				for name := range s.Machines {
					equal(s, "rows of "+name, 1, len(regexp.MustCompile(`(?m)^`+name+` `).FindAllString(text, -1)))
				}
			})
		})
	}
}

func TestBriefStatusShowsTrouble(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["worker-1"].Facts.RebootRequired = true
		s.Machines["worker-1"].Facts.Changes = []string{`line 9 is new: "maxPods: 200"`}
		s.briefStatus().exits(0, "ok, asks for a reboot", "maxPods: 200").lacks("API SERVER")
		s.Machines["cp-2"].MemberDown = true
		if text := s.briefStatus().text; !strings.Contains(text, "no answer") || !strings.Contains(text, "API SERVER") {
			s.Errorf("the dead member is not shown:\n%s", text)
		}
	})
}
