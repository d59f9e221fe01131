// Package budget decides how strict the lab's limits on time and memory are. They hold
// only in "make bench-limits", on an idle machine. Tests merely must not hang.
package budget

import (
	"os"
	"time"
)

// Strict reports whether this run is a benchmark, which enforces the limits.
func Strict() bool { return os.Getenv("HACTL_LIMITS") == "1" }

// Time returns how long something may take that needs at most idle on an idle machine.
func Time(idle time.Duration) time.Duration {
	if Strict() {
		return idle
	}
	return 30*time.Second + 2*idle
}
