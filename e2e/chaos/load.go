//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	// space is the namespace of the load.
	space = "chaos"
	// pace is the time between two writes, and between two reads.
	pace = 100 * time.Millisecond
	// minRate is the number of writes, and of reads, that the cluster must
	// answer per second on average. With fewer, the run tests too little.
	minRate = 3.0
)

// load continuously writes to the cluster and reads from it through the load
// balancer, and records each acknowledged write. Each write creates a new
// object: one that is missing later was lost.
type load struct {
	client   *client
	endpoint string
	began    time.Time
	stop     context.CancelFunc
	running  sync.WaitGroup
	outage   time.Duration // how long the cluster could not answer

	pausing sync.RWMutex // a pause holds it

	mu        sync.Mutex
	written   []int // the numbers of the acknowledged writes
	reads     int
	last      time.Time     // of the last acknowledged write
	gap       time.Duration // the longest time between two since the last call of resetGap
	missing   []error       // reads that did not find an acknowledged write
	lastError string        // of the last failed write
}

// startLoad creates the namespace and starts the load. The caller must call

// finish.
func startLoad(ctx context.Context, c *client, endpoint string) (*load, error) {
	l := &load{client: c, endpoint: endpoint}
	body := fmt.Appendf(nil, `{"metadata":{"name":%q}}`, space)
	err := waitFor(ctx, 20*time.Second, "the API answers through the load balancer", func(ctx context.Context) error {
		_, err := c.request(ctx, http.MethodPost, endpoint, "/api/v1/namespaces", body)
		var answer *answerError
		if errors.As(err, &answer) && answer.code == http.StatusConflict {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	ctx, l.stop = context.WithCancel(ctx)
	l.began = time.Now()
	l.last = l.began
	l.running.Go(func() { l.repeat(ctx, l.write()) })
	l.running.Go(func() { l.repeat(ctx, l.read) })
	return l, nil
}

// repeat calls do at the pace, or as soon as the previous call has returned.
func (l *load) repeat(ctx context.Context, do func(context.Context)) {
	tick := time.NewTicker(pace)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			l.pausing.RLock()
			do(ctx)
			l.pausing.RUnlock()
		}
	}
}

// pause waits for the current requests. The function that it returns ends the pause.
func (l *load) pause() (resume func()) {
	l.pausing.Lock()
	return l.pausing.Unlock
}

func objects() string { return "/api/v1/namespaces/" + space + "/configmaps" }

// objectName returns the name of the object that a write creates.
func objectName(number int) string { return fmt.Sprintf("w%06d", number) }

// write creates one object after the other. A number whose write was not
// acknowledged is not used again, because the object may exist.
func (l *load) write() func(context.Context) {
	number := 0
	return func(ctx context.Context) {
		number++
		body := fmt.Appendf(nil, `{"metadata":{"name":%q},"data":{"n":"%d"}}`, objectName(number), number)
		_, err := l.client.request(ctx, http.MethodPost, l.endpoint, objects(), body)
		if ctx.Err() == nil {
			l.recordWrite(number, err, time.Now())
		}
	}
}

func (l *load) recordWrite(number int, err error, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.lastError = err.Error()
		return
	}
	l.written = append(l.written, number)
	l.gap = max(l.gap, now.Sub(l.last))
	l.last = now
}

// read gets the object of the last acknowledged write. An answer without it is
// as bad as a lost write; a request without an answer is not counted.
func (l *load) read(ctx context.Context) {
	l.mu.Lock()
	written := l.written
	l.mu.Unlock()
	if len(written) == 0 {
		return
	}
	name := objectName(written[len(written)-1])
	_, err := l.client.request(ctx, http.MethodGet, l.endpoint, objects()+"/"+name, nil)
	var answer *answerError
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.reads++
	case errors.As(err, &answer) && answer.code == http.StatusNotFound:
		l.missing = append(l.missing, fmt.Errorf("a read did not find %s, whose write was acknowledged before: %w", name, err))
	}
}

// resetGap starts a new measurement of the longest gap.
func (l *load) resetGap(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gap, l.last = 0, now
}

// longestGap returns the longest time without an acknowledged write since the
// last call of resetGap, and the failed reads.
func (l *load) longestGap(now time.Time) (time.Duration, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := errors.Join(l.missing...)
	l.missing = nil
	return max(l.gap, now.Sub(l.last)), err
}

// acknowledgedWrites returns the numbers of the acknowledged writes.
func (l *load) acknowledgedWrites() []int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.written[:len(l.written):len(l.written)]
}

// waitWrite waits until the cluster acknowledges another write.
func (l *load) waitWrite(ctx context.Context, limit time.Duration) error {
	before := len(l.acknowledgedWrites())
	return waitFor(ctx, limit, "a write through the load balancer succeeds", func(context.Context) error {
		if len(l.acknowledgedWrites()) > before {
			return nil
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		return fmt.Errorf("the last one was not acknowledged: %s", l.lastError)
	})
}

// finish stops the load. It returns an error if the load was too low.
func (l *load) finish() error {
	l.stop()
	l.running.Wait()
	took := time.Since(l.began) - l.outage
	l.mu.Lock()
	defer l.mu.Unlock()
	return checkRate(len(l.written), l.reads, took)
}

// checkRate returns an error if the rates are too low.
func checkRate(writes, reads int, took time.Duration) error {
	least := int(minRate * took.Seconds())
	if writes < least || reads < least {
		return fmt.Errorf("only %d writes and %d reads were answered in %.0f s, want %d of each: the load was too low", writes, reads, took.Seconds(), least)
	}
	return nil
}
