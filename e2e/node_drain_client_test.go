//go:build linux && e2e && soak

package e2e

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
)

// endpointWatch prints, for each change of the Service's endpoints, which of them are ready. It
// outlasts a restart of the API server. When its input ends, it kills its own process group.
const endpointWatch = `while :; do
	kubectl --kubeconfig /etc/kubernetes/admin.conf get endpointslices --selector kubernetes.io/service-name=web --watch \
		--output 'jsonpath=ready: {.endpoints[*].conditions.ready}{"\n"}' 2>/dev/null
	sleep 0.2
done &
cat >/dev/null
kill -- -$$`

// serving runs do while a client on the control plane calls the Service web ten times a second. The
// Service must have a ready endpoint at all times, and each call must be answered.
func (s shopLab) serving(t *testing.T, do func()) {
	t.Helper()
	url := "http://" + kubectl(t, s.cp, "get", "service", "web", "--output", "jsonpath={.spec.clusterIP}") + ":8080"
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { s.watchEndpoints(ctx, t) })
	running.Go(func() { s.callService(ctx, t, url) })
	do()
}

func (s shopLab) watchEndpoints(ctx context.Context, t *testing.T) {
	watch, err := s.cp.Command(t.Context(), "setsid", "--wait", "bash", "-c", endpointWatch)
	if err != nil {
		t.Error(err)
		return
	}
	input, inputErr := watch.StdinPipe()
	output, outputErr := watch.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, watch.Start()); err != nil {
		t.Error(err)
		return
	}
	defer context.AfterFunc(ctx, func() { _ = input.Close() })()
	states := 0
	for lines := bufio.NewScanner(output); lines.Scan(); states++ {
		if !strings.Contains(lines.Text(), "true") {
			t.Errorf("at %s, the Service had no ready endpoint: %s", time.Now().Format(time.TimeOnly), lines.Text())
		}
	}
	_ = watch.Wait() // it has killed itself
	if states < 3 {
		t.Errorf("only %d states of the endpoints were seen, so no pod has moved", states)
	}
}

func (s shopLab) callService(ctx context.Context, t *testing.T, url string) {
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		entered := s.cp.InNetwork(func() { conn, err = (&net.Dialer{}).DialContext(ctx, network, address) })
		return conn, errors.Join(entered, err)
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: budget.Time(2 * time.Second)}
	calls, failures := 0, 0
	ticks := time.NewTicker(100 * time.Millisecond)
	defer ticks.Stop()
	for ; ctx.Err() == nil; <-ticks.C {
		calls++
		answer, err := client.Get(url)
		if err == nil {
			_, err = io.Copy(io.Discard, answer.Body)
			err = errors.Join(err, answer.Body.Close())
		}
		if err != nil {
			failures++
			t.Errorf("at %s: %v", time.Now().Format(time.TimeOnly), err)
		}
	}
	t.Logf("%d of %d calls of the Service failed", failures, calls)
}
