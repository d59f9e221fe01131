package check

import (
	"context"
	"slices"
	"time"
)

// watchPatience is how long the controllers and kube-proxy may take to see a new object. After several restarts of the
// only API server, each of their watches pauses for up to a minute, and once more if it then has to list again.
const watchPatience = 3 * time.Minute

// catchUp is the patience for a path that depends on such a watch.
func (t *Task) catchUp() time.Duration { return min(t.Limit, watchPatience) }

// tryAllAndCatchUp tries the paths. If only the new Service fails, kube-proxy may not have seen it yet, and gets more time.
func (t *Task) tryAllAndCatchUp(ctx context.Context, attempts []attempt) []Path {
	began := time.Now()
	paths := tryAll(ctx, t.patience(), attempts)
	failsElsewhere := slices.ContainsFunc(paths, func(p Path) bool { return p.State == Broken && p.Kind != Service })
	for i, path := range paths {
		if left := t.catchUp() - time.Since(began); path.State == Broken && !failsElsewhere && left > 0 {
			paths[i] = tryAll(ctx, left, attempts[i:i+1])[0]
		}
	}
	return paths
}
