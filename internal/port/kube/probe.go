package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/internal/port/wait"
)

// State is how an API server is.
type State string

// The states.
const (
	// Ready means that it takes requests.
	Ready State = "ready"
	// Busy means that it runs, but is not ready: it says so, or has not answered in time.
	Busy State = "busy"
	// Down means that it cannot be used: its machine does not answer, nothing listens, or it and
	// the client do not accept each other's certificates.
	Down State = "down"
)

// Readiness is the result of a probe.
type Readiness struct {
	State State
	// Err says why it is not ready.
	Err error
	// Answered says that the server has accepted the credentials and answered.
	Answered bool
	// Failing names its checks that fail. The text is the server's.
	Failing []string
}

// errNoKernel is the error of a connection that is not accepted within wait.Connect.
var errNoKernel = fmt.Errorf("no answer to a new connection within %s: %w", wait.Connect, syscall.ETIMEDOUT)

// Probe asks an API server once whether it is ready. A server that runs gets the budget to answer.
func Probe(ctx context.Context, api API, budget time.Duration) Readiness {
	ctx, stop := context.WithTimeout(ctx, budget)
	defer stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var connected atomic.Bool
	report, err := api.Raw(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart: func(string, string) {
			time.AfterFunc(wait.Connect, func() {
				if !connected.Load() {
					cancel(errNoKernel)
				}
			})
		},
		ConnectDone: func(_, _ string, err error) { connected.CompareAndSwap(false, err == nil) },
		GotConn:     func(httptrace.GotConnInfo) { connected.Store(true) },
	}), "/readyz")
	var status apierrors.APIStatus
	switch {
	case err == nil:
		return Readiness{State: Ready, Answered: true}
	case errors.As(err, &status) && !apierrors.IsUnauthorized(err):
		return Readiness{State: Busy, Err: err, Answered: true, Failing: failing(report)}
	case late(err):
		return Readiness{State: Busy, Err: err}
	}
	return Readiness{State: Down, Err: err}
}

// late reports whether the client has given up on a server whose machine answers.
func late(err error) bool {
	var timeout net.Error
	var dns *net.DNSError
	return errors.As(err, &timeout) && timeout.Timeout() && !errors.Is(err, syscall.ETIMEDOUT) && !errors.As(err, &dns)
}

// failing reads the report of a server that is not ready (k8s.io/apiserver v0.37, pkg/server/healthz).
func failing(report []byte) (names []string) {
	for line := range strings.Lines(string(report)) {
		if rest, found := strings.CutPrefix(line, "[-]"); found {
			name, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			names = append(names, name)
		}
	}
	return names
}

// Confirm is Probe for a decision: it asks again while the server is busy, for wait.Busy.
func Confirm(ctx context.Context, api API) (r Readiness) {
	_ = wait.For(ctx, wait.Busy, wait.Condition{What: "a busy API server is ready", Check: func(limited context.Context) (bool, string, error) {
		if now := Probe(limited, api, wait.Busy); r.State == "" || limited.Err() == nil { // the limit says less
			r = now
		}
		return r.State != Busy, "", nil
	}})
	return r
}
