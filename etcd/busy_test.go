package etcd_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/etcd"
)

// waking is a cluster whose members answer from their time on. Until the first one does, Health
// fails after delay.
type waking struct {
	began time.Time
	from  []time.Duration
	delay time.Duration
}

func (w waking) Health(context.Context) (r etcd.Report, _ error) {
	if time.Since(w.began) < w.from[0] {
		time.Sleep(w.delay)
		return r, etcd.ErrUnreachable
	}
	for _, from := range w.from {
		m := etcd.MemberHealth{Member: etcd.Member{Name: "a", ClientURLs: []string{"https://a"}}}
		if time.Since(w.began) < from {
			m.Err = etcd.ErrUnreachable
		}
		r.Members = append(r.Members, m)
	}
	return r, nil
}

func TestAwaitHealth(t *testing.T) {
	const s, never = time.Second, time.Hour
	for name, c := range map[string]struct {
		from      []time.Duration
		delay     time.Duration
		answering int
		within    time.Duration
	}{
		"Busy":           {[]time.Duration{3 * s, 6 * s, 6 * s}, 2 * s, 3, 7 * s},
		"BusyAndOneDead": {[]time.Duration{3 * s, 3 * s, never}, 2 * s, 2, 11 * s},
		"OneDead":        {[]time.Duration{0, 0, never}, 2 * s, 2, 0},
		"Silent":         {[]time.Duration{never}, 2 * s, 0, 12 * s},
		"Refused":        {[]time.Duration{never}, 0, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := waking{began: time.Now(), from: c.from, delay: c.delay}
				r, err := etcd.AwaitHealth(t.Context(), w)
				_, answering := r.Voters()
				if took := time.Since(w.began); answering != c.answering || took > c.within || errors.Is(err, etcd.ErrUnreachable) != (c.answering == 0) {
					t.Errorf("%d members answer after %s, error %v", answering, took, err)
				}
			})
		})
	}
}

// stalling is a cluster of three in which one member keeps Health waiting until its time has come.
type stalling struct{ waking }

func (s stalling) Health(ctx context.Context) (etcd.Report, error) {
	r, err := s.waking.Health(ctx)
	if _, answering := r.Voters(); answering < 3 {
		time.Sleep(s.delay)
	}
	return r, err
}

func TestConfirmHealth(t *testing.T) {
	const s, never = time.Second, time.Hour
	for name, c := range map[string]struct {
		from, delay time.Duration
		answering   int
		within      time.Duration
	}{
		"OneStalls":   {6 * s, 2 * s, 3, 9 * s},
		"OneIsSilent": {never, 2 * s, 2, 13 * s},
		"OneRefuses":  {never, 0, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				r, err := etcd.ConfirmHealth(t.Context(), stalling{waking{began, []time.Duration{0, 0, c.from}, c.delay}})
				if _, answering := r.Voters(); answering != c.answering || time.Since(began) > c.within || err != nil {
					t.Errorf("%d members answer after %s, error %v", answering, time.Since(began), err)
				}
			})
		})
	}
}
