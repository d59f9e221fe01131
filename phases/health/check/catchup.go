package check

import (
	"context"
	"slices"
	"time"
)

// watchPatience is how long the controllers, kube-proxy and CoreDNS may take to see a new object. After several restarts
// of the only API server, each of their watches pauses for up to a minute, and once more if it then has to list again.
const watchPatience = 3 * time.Minute

// catchUp is the patience for a path that depends on such a watch.
func (t *Task) catchUp() time.Duration { return min(t.Limit, watchPatience) }

// tryAllAndCatchUp tries the paths. If nothing fails but the new Service, its name and the new policy, those get more time.
func (t *Task) tryAllAndCatchUp(ctx context.Context, attempts []attempt) []Path {
	began := time.Now()
	paths := tryAll(ctx, t.patience(), attempts)
	var places []int
	var again []attempt
	for i, path := range paths {
		if path.State != Broken {
			continue
		}
		if !slices.Contains([]Kind{Service, DNS, Policy}, path.Kind) {
			return paths
		}
		places, again = append(places, i), append(again, attempts[i])
	}
	if left := t.catchUp() - time.Since(began); left > 0 {
		for i, path := range tryAll(ctx, left, again) {
			paths[places[i]] = path
		}
	}
	return paths
}
