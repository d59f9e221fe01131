package status

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/health"
)

func (x *session) reportLoopback(ctx context.Context, s *health.Status) {
	ctx, cancel := x.limited(ctx)
	defer cancel()
	s.Advise(loopbackAdvice(ctx, x.m.DialTCP, s.Report)...)
}

// loopbackAdvice names the API servers whose loopback certificate is past its time.
func loopbackAdvice(ctx context.Context, dial apiprobe.Dial, r *health.Report) (advice []faults.Action) {
	ends := make([]time.Time, len(r.APIServers.Items))
	var asking sync.WaitGroup
	for i, s := range r.APIServers.Items {
		if s.Name == "" || s.State != health.OK {
			continue
		}
		asking.Go(func() {
			cert, err := apiprobe.Loopback(ctx, dial, strings.TrimPrefix(s.URL, "https://"))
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
			advice = append(advice, faults.RunOn(s.Name, what, "hactl node reboot"))
		}
	}
	return advice
}
