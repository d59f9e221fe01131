package view

import (
	"testing"
	"time"
)

func TestASlowAnswerIsNoSkew(t *testing.T) {
	asked := time.Now()
	exact := ReadClock(asked, asked, asked)
	for name, c := range map[string]struct{ told, answered, want time.Duration }{
		"ahead":                   {told: 90 * time.Second, want: 90 * time.Second},
		"behind":                  {told: -90 * time.Second, want: 90 * time.Second},
		"told at once, sent late": {answered: 2 * time.Minute},
		"told late":               {told: 2 * time.Minute, answered: 2 * time.Minute},
		"ahead of a slow answer":  {told: 3 * time.Minute, answered: 2 * time.Minute, want: time.Minute},
	} {
		if got := ReadClock(asked, asked.Add(c.told), asked.Add(c.answered)).Skew(exact); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
