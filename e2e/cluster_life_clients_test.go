//go:build linux && e2e

package e2e

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

// connect starts new clients of the API, with the administrator's current kubeconfig.
func (l *lifeLab) connect(t *testing.T) {
	t.Helper()
	l.disconnect(t)
	endpoint := net.JoinHostPort(l.site.VirtualIP, l.now.Port())
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) { return l.Dial(ctx, network, endpoint) }
	kubeconfig := must(t, l.plane(), "cat", "/etc/kubernetes/admin.conf")
	profile := load.Profile{Pace: time.Second, Timeout: 20 * time.Second}
	// The clients outlast the subtest that starts them.
	clients, err := profile.Start(context.WithoutCancel(t.Context()), []byte(kubeconfig), "kubernetes:443", dial)
	fatalIf(t, err)
	l.clients = clients
}

func (l *lifeLab) disconnect(t *testing.T) {
	if l.clients == nil {
		return
	}
	report := l.clients.Stop()
	l.clients = nil
	failed := len(report.Failures)
	t.Logf("%d of %d requests to the API failed", failed, report.Requests)
	if failed > 0 {
		t.Logf("by class: %v\nfirst: %v\nlast: %v", report.Classes(), report.Failures[0], report.Failures[failed-1])
	}
}

// keepsApplication reports whether hactl promises that the application stays available in a step.
func keepsApplication(step lifetest.Step) bool {
	hitsWorker := slices.ContainsFunc(step.Cluster.Hosts, func(h lifetest.Host) bool {
		return h.Role == lifetest.Worker && slices.Contains(step.Victims, h.Name)
	})
	return !hitsWorker && step.Operation != lifetest.Renumber && step.Action != lifetest.Recover && step.Action != lifetest.Restore
}

// callApplication calls the Service web twice a second until stop is called. Like a load balancer in
// front of the workers, it needs one of them to answer.
func (l *lifeLab) callApplication(t *testing.T, step lifetest.Step) (stop func()) {
	var workers []string
	for _, h := range step.Cluster.Hosts {
		if h.Role == lifetest.Worker {
			workers = append(workers, l.site.AddressOf(h))
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	calling.Go(func() {
		calls, failures := 0, 0
		for tick := time.Tick(500 * time.Millisecond); ctx.Err() == nil; <-tick {
			calls++
			err := l.callAny(ctx, workers)
			if err == nil || ctx.Err() != nil {
				continue
			}
			if failures++; failures == 1 && keepsApplication(step) {
				t.Errorf("at %s, the application did not answer: %v", time.Now().Format(time.TimeOnly), err)
			}
		}
		t.Logf("%d of %d calls of the application failed", failures, calls)
	})
	return func() { cancel(); calling.Wait() }
}

func (l *lifeLab) callAny(ctx context.Context, workers []string) (failures error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	client := http.Client{Transport: &http.Transport{DialContext: l.Dial, DisableKeepAlives: true}}
	call := func(worker string) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(worker, webPort), nil)
		if err != nil {
			return err
		}
		answer, err := client.Do(request)
		if err != nil {
			return err
		}
		return answer.Body.Close()
	}
	results := make(chan error, len(workers))
	for _, worker := range workers {
		go func() { results <- call(worker) }()
	}
	for range workers {
		err := <-results
		if err == nil {
			return nil
		}
		failures = errors.Join(failures, err)
	}
	return failures
}
