package plan

import (
	"regexp"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/phases/health"
)

// tokenDescription identifies the tokens that exist only while a run lets hosts join.
const tokenDescription = "hactl cluster"

var tokenID = regexp.MustCompile(`^[a-z0-9]{6}$`)

// JoinTokens returns the IDs of the tokens that runs have created and not deleted.
func JoinTokens(s *health.Status) (ids []string) {
	for _, t := range s.Tokens.Items {
		if t.Description == tokenDescription && tokenID.MatchString(t.ID) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

func (b *builder) deleteLeftTokens(state *view.State) {
	if state.Cluster == nil {
		return
	}
	if ids := JoinTokens(state.Cluster.Status); len(ids) > 0 {
		s := hactl(b.lead, "token", "delete").does(step.WritesObjects).With(ids...).As(step.Discard)
		s.Tokens = ids
		b.add(step.Stage{Name: "delete old tokens", Pace: step.Serial, OnFailure: step.SpareWorkers},
			task(b.lead, "an interrupted run has left them", s))
	}
}
