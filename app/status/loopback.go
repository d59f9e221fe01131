package status

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/autorenew"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/contact"
)

func (x *session) reportLoopback(ctx context.Context, s *health.Status) {
	ctx, cancel := x.limited(ctx)
	defer cancel()
	s.Advise(loopbackAdvice(ctx, x.m.DialTCP, s.Report)...)
}

// loopbackAdvice names the API servers whose loopback certificate is past its time.
func loopbackAdvice(ctx context.Context, dial contact.Dial, r *health.Report) (advice []nodeinfo.Action) {
	ends := make([]time.Time, len(r.APIServers.Items))
	var asking sync.WaitGroup
	for i, s := range r.APIServers.Items {
		if s.Name == "" || s.State != health.OK {
			continue
		}
		asking.Go(func() {
			cert, err := contact.Loopback(ctx, dial, strings.TrimPrefix(s.URL, "https://"))
			if err == nil && autorenew.IsPast(cert, r.At) {
				ends[i] = cert.NotAfter
			}
		})
	}
	asking.Wait()
	for i, s := range r.APIServers.Items {
		if !ends[i].IsZero() {
			what := fmt.Sprintf("the API server of %s must restart before its loopback certificate expires on %s, "+
				"which the timer does only if the API can spare it; there", s.Name, ends[i].UTC().Format(time.DateOnly))
			advice = append(advice, nodeinfo.RunOn(s.Name, what, "hactl node reboot"))
		}
	}
	return advice
}
