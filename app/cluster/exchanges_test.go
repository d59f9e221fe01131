package cluster_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/remote"
)

// questions counts the dearest exchanges of a run.
type questions struct{ Statuses, Facts, Checks int }

// meter counts the exchanges of a run. It gives each the same latency, so all that begin at once are one round trip.
type meter struct {
	remote.Dialer
	testing.TB
	mu         sync.Mutex
	asked      questions
	roundTrips int
	last       time.Time
}

type meteredConn struct {
	remote.Conn
	meter *meter
	host  string
}

func (m *meter) Dial(ctx context.Context, destination string) (remote.Conn, error) {
	conn, err := m.Dialer.Dial(ctx, destination)
	if err != nil {
		return nil, err
	}
	return meteredConn{Conn: conn, meter: m, host: destination}, nil
}

func (c meteredConn) Run(ctx context.Context, command remote.Command) (int, error) {
	c.travel(command.Argv)
	return c.Conn.Run(ctx, command)
}

func (c meteredConn) Put(ctx context.Context, f remote.File) error {
	c.travel([]string{"put", f.Path})
	return c.Conn.Put(ctx, f)
}

func (c meteredConn) travel(argv []string) {
	defer time.Sleep(time.Millisecond)
	m := c.meter
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); now.After(m.last) {
		m.last = now
		m.roundTrips++
	}
	switch {
	case slices.Contains(argv, "status"):
		m.asked.Statuses++
	case slices.Contains(argv, "facts"):
		m.asked.Facts++
	case slices.Contains(argv, "check") && slices.Contains(argv, "start"):
		m.asked.Checks++
	}
	m.Logf("%3d %s: %.120s", m.roundTrips, c.host, strings.Join(argv, " "))
}

func TestExchangesOfTheUsualRuns(t *testing.T) {
	apply := func(s *site, in cluster.Input) outcome { return s.saw(cluster.Apply(s.Context(), in)) }
	status := func(s *site, in cluster.Input) outcome { return s.saw(cluster.Status(s.Context(), in)) }
	addWorker := func(s *site) { s.add("worker-2", "worker") }
	setFlag := func(s *site) { s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}") }
	for name, c := range map[string]struct {
		isNew bool
		// edit may be nil.
		edit          func(*site)
		run           func(*site, cluster.Input) outcome
		want          questions
		maxRoundTrips int
	}{
		"Status":      {run: status, want: questions{Statuses: 1, Facts: 4}, maxRoundTrips: 2},
		"IdleApply":   {run: apply, want: questions{Statuses: 1, Facts: 4}, maxRoundTrips: 9},
		"NewWorker":   {run: apply, edit: addWorker, want: questions{Statuses: 3, Facts: 10, Checks: 2}, maxRoundTrips: 39},
		"ChangedFlag": {run: apply, edit: setFlag, want: questions{Statuses: 8, Facts: 8, Checks: 3}, maxRoundTrips: 40},
		"Creation":    {run: apply, isNew: true, want: questions{Statuses: 2, Facts: 8, Checks: 1}, maxRoundTrips: 43},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				if !c.isNew {
					s.apply().exits(0)
					time.Sleep(time.Hour)
				}
				if c.edit != nil {
					c.edit(s)
				}
				in := s.input()
				m := &meter{Dialer: in.Access.Dialer, TB: s}
				in.Access.Dialer = m
				c.run(s, in).exits(0)
				equal(s, "the questions", c.want, m.asked)
				if m.roundTrips > c.maxRoundTrips {
					s.Errorf("%d round trips, want at most %d", m.roundTrips, c.maxRoundTrips)
				}
			})
		})
	}
}
