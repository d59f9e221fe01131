package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan/step"
)

var (
	saysItFails = regexp.MustCompile(`API does not work|API cannot be reached`)
	saysNeeded  = regexp.MustCompile(`none of these may fail now: (.*)\.`)
)

// judgeStatus compares the sentences of a status about the API with the model.
func (m *mishap) judgeStatus(text string) {
	m.Helper()
	works := m.apiWorks(absence{})
	saysItWorks, saysAnyMayFail := strings.Contains(text, "The API works"), strings.Contains(text, "any one other host may fail")
	switch {
	case m.isSplit() && saysItWorks:
		m.fail("status speaks of one API, but there are two")
	case m.isSplit():
	case saysItWorks && !works:
		m.fail("status says that the API works")
	case saysItFails.MatchString(text) == works:
		m.fail("the API works: %t, but status does not agree", works)
	case works && strings.Contains(text, "not answer.\n") && !saysItWorks:
		m.fail("status does not say that the API outlasts the loss")
	}
	needed := saysNeeded.FindStringSubmatch(text)
	for name := range m.Machines {
		mayFail := saysAnyMayFail || needed != nil && !slices.Contains(strings.Split(needed[1], ", "), name)
		if mayFail && m.harms(absence{host: name, member: true, balancer: true}) {
			m.fail("status says that %s may fail", name)
		}
	}
}

// judgePlan compares the cost of a plan with the model from before its run.
func (m *mishap) judgePlan(said step.Availability, worked bool) {
	m.Helper()
	if (said == step.Down) == worked {
		m.fail("the API worked: %t, but the plan says %q", worked, said)
	}
}

// breaksPromise reports whether a command stops an API that its plan has called available.
func (m *mishap) breaksPromise(h *clustertest.Machine, command string) bool {
	a, _ := m.absenceOf(h, command)
	return len(m.promised) > 0 && m.promised[len(m.promised)-1] == step.Available && a.host != "" && m.harms(a)
}

// The property test of outages begins with an API that mostly works. Here it mostly does not.
func TestWordsAboutAnAPIThatIsDown(t *testing.T) {
	for i, endpoint := range endpointKinds {
		for _, kind := range []string{"dead endpoint", "two dead hosts"} {
			t.Run(fmt.Sprint(i, "/", kind), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					defer time.Sleep(time.Hour)
					m := &mishap{site: &site{TB: t, World: clustertest.NewWorld(), dir: t.TempDir()}}
					m.create(endpoint)
					m.happen(kind, rand.New(rand.NewPCG(uint64(i), 0)))
					for _, command := range []string{"status", "reconfigure", "status"} {
						m.run(command, nil)
					}
				})
			})
		}
	}
}
