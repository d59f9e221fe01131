package membership

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestNudge(t *testing.T) {
	silent := fmt.Errorf("no answer: %w", errSilent)
	cases := map[string]struct {
		reason string
		asked  []error // every 100 ms
		fails  error
		want   int
		takes  time.Duration // each question
		after  time.Duration // until the snapshot has arrived
	}{
		"Answers":  {reason: "it serves at once", asked: []error{nil, nil}},
		"Soon":     {reason: "it serves after 200 ms", asked: []error{silent, silent, silent, nil}},
		"Stuck":    {reason: "it is restarted once only", asked: repeat(silent, 30), want: 1},
		"Lags":     {reason: "it serves, and has not all data yet", asked: repeat(errors.New("lags"), 30)},
		"NotTwice": {reason: "starting anew fails: it is not tried again", asked: repeat(silent, 30), fails: errors.New("no runtime"), want: 1},
		"Again":    {reason: "it answered in between", asked: append(append(repeat(silent, 3), nil), repeat(silent, 3)...)},
		"Receives": {reason: "its snapshot is still on the way", asked: repeat(silent, 30), after: time.Minute},
		"Received": {reason: "the snapshot took a second", asked: repeat(silent, 30), after: time.Second, want: 1},
		"Accepts":  {reason: "it accepted a connection and did not answer: that was long enough", takes: 400 * time.Millisecond, asked: []error{silent, nil}, want: 1},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := 0
				began := time.Now()
				n := stuckLearner{
					restart: func(context.Context) error { got++; return c.fails },
					hasData: func(context.Context) bool { return time.Since(began) >= c.after },
				}
				for _, err := range c.asked {
					asked := time.Now()
					time.Sleep(c.takes)
					n.observe(t.Context(), asked, err)
					time.Sleep(100 * time.Millisecond)
				}
				if got != c.want {
					t.Errorf("%s: restarted %d times, want %d", c.reason, got, c.want)
				}
			})
		})
	}
	n := stuckLearner{}
	n.observe(t.Context(), time.Now().Add(-time.Hour), silent) // nobody may start it anew
}

func repeat(err error, n int) []error {
	var list []error
	for range n {
		list = append(list, err)
	}
	return list
}
