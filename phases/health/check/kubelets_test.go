package check

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/internal/port/kube"
)

// proxying is an API server that fails its first requests to a kubelet, or never ends them.
type proxying struct {
	kube.API
	failures      int32
	silent, stuck bool
	asked         atomic.Int32
}

func (p *proxying) Raw(ctx context.Context, path string) ([]byte, error) {
	toKubelet := strings.Contains(path, "/proxy/")
	if p.stuck || p.silent && toKubelet {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if toKubelet && p.asked.Add(1) <= p.failures {
		return nil, apierrors.NewServiceUnavailable("error trying to reach service: use of closed network connection")
	}
	return nil, nil
}

func TestUnreachableKubelets(t *testing.T) {
	for name, c := range map[string]struct {
		api      *proxying
		findings int
	}{
		"AfterRenewal":  {&proxying{failures: 1}, 0},
		"AlwaysFails":   {&proxying{failures: 100}, 1},
		"SilentKubelet": {&proxying{silent: true}, 1},
		"BusyAPIServer": {&proxying{stuck: true}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := UnreachableKubelets(t.Context(), c.api, []string{"worker-1"}, 2*time.Second); len(got) != c.findings {
				t.Errorf("%s: %+v", name, got)
			}
		})
	}
}
