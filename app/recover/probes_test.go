package recover

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
)

func TestRecoveryEndsAlthoughItsProbesAreRefused(t *testing.T) {
	saved := stackedSnapshot(t)
	try := func(s *site, recovery func() error) {
		healthy := s.base.Healthy
		s.base.Healthy = func(ctx context.Context, url string) error {
			if strings.HasSuffix(url, ":6443/livez") {
				return staticpods.StatusError(401)
			}
			return healthy(ctx, url)
		}
		s.must(recovery())
		warns := func(e workflow.Event) bool {
			return e.Kind == workflow.Warning && strings.Contains(e.Reason, "its probes are refused")
		}
		if !slices.ContainsFunc(s.Events, warns) {
			s.T.Error("it has not warned")
		}
	}
	inBubble(t, "Member", func(t *testing.T) {
		s := controlPlane(t)
		try(s, func() error { return s.recover(Input{}) })
	})
	inBubble(t, "Snapshot", func(t *testing.T) {
		s := emptyNode(t)
		try(s, func() error { return s.restore(s.with(saved)) })
	})
}
