package load

import "time"

// Profile says how heavy a load is, and how patient its clients are.
type Profile struct {
	// Pace is the time between two requests, half of which are writes.
	Pace    time.Duration
	Watches int
	// Timeout is how long a request may take, and WatchDelay how long a watch may lag at the end.
	Timeout, WatchDelay time.Duration
}

// Full is the load of the published measurements.
func Full() Profile {
	return Profile{Pace: 20 * time.Millisecond, Watches: 20, Timeout: 5 * time.Second, WatchDelay: time.Second}
}

// Light leaves two slow processors time for the cluster.
func Light() Profile {
	return Profile{Pace: 100 * time.Millisecond, Watches: 4, Timeout: 20 * time.Second, WatchDelay: 4 * time.Second}
}
