package staticpods

import (
	"testing"
	"time"
)

// TestUntilTry: an API server tries at 1, 2, 3.6, 6.2, 10.3 and 16.8 s, and ends at 21 s.
func TestUntilTry(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{
		0: 1000, 1500: 500, 3700: 2460, 6200: 4056, 11000: 5810, 17000: 6500, 20900: 2600,
	} {
		got := untilTry(age * time.Millisecond)
		if diff := got - want*time.Millisecond; diff.Abs() > 20*time.Millisecond {
			t.Errorf("after %d ms: %s, want %d ms", age, got, want)
		}
	}
}
