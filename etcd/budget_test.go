package etcd_test

import (
	"os"
	"time"
)

// allowed returns how long a call may take that needs at most idle on an idle machine.
// Only "make bench-limits" holds it to that; a test merely must not hang.
func allowed(idle time.Duration) time.Duration {
	if os.Getenv("HACTL_LIMITS") == "1" {
		return idle
	}
	return idle + 30*time.Second
}
