package status

import (
	"context"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/health"
)

// keyState is what status shows of encryption at rest and of a rotation.
type keyState struct {
	mode     atrest.Mode
	wish     string
	rotation *nodeinfo.Rotation
	err      error
}

// keysCheck is urgent, because a cluster command must know of a rotation.
func (x *session) keysCheck() check {
	var keys keyState
	return check{
		urgent: true,
		readObjects: func(ctx context.Context, api kube.API) []faults.Finding {
			keys = readKeyState(ctx, api, x.limit)
			return nil
		},
		report: func(_ context.Context, s *health.Status) { keys.addTo(s) },
	}
}

func readKeyState(ctx context.Context, api kube.API, limit time.Duration) (k keyState) {
	k.rotation, k.err = rotation.Store{API: api, Limit: limit}.Current(ctx)
	if c, err := publish.FetchCluster(ctx, api); err == nil && publish.FetchOwn(ctx, api, limit, c) == nil {
		k.mode, k.wish = atrest.ModeOf(c), atrest.Advice(c)
	}
	return k
}

func (k keyState) addTo(s *health.Status) {
	if k.mode != atrest.Disabled {
		s.Encryption = string(k.mode)
	}
	s.Rotation = k.rotation
	switch {
	case k.err != nil:
		s.Advice = s.Advice.And("it is not known whether keys are being rotated: " + textfile.Foreign(k.err.Error()))
	case k.rotation != nil:
		stage, next := rotation.Describe(*k.rotation)
		s.Advice = s.Advice.And(stage + " " + next)
	case k.wish != "":
		s.Advice = s.Advice.And(k.wish)
	}
}
