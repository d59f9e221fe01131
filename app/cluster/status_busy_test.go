package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/health"
)

func TestFindingsOfAHostThatRanOutOfTimeAreAskedForAgain(t *testing.T) {
	for busyLooks, want := range map[int]struct {
		code  faults.Code
		looks int
	}{0: {looks: 1}, 4: {looks: 5}, 99: {code: faults.CodeFailed, looks: 5}} {
		running(t, func(s *site) {
			looks := 0
			s.Diagnosis = func(status *health.Status) {
				looks++
				if looks <= busyLooks {
					status.Incomplete = true
					finds(failingPod("cp-3"))(status)
				}
			}
			s.diagnose().exits(want.code)
			equal(s, "looks", want.looks, looks)
		})
	}
}
