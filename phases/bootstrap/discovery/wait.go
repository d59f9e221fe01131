package discovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// settleTime is how long an answer may stay wrong that is about to become
	// right: the controller-manager signs for a new token within a second or
	// two, and the roles of a new cluster take about as long.
	settleTime = 8 * time.Second
	// young is how long a cluster that already answers may take to publish
	// cluster-info: its first control plane is still being made.
	young = time.Minute
	// unlimited is the patience with what resolves itself in time.
	unlimited = time.Duration(-1)
	// repeatAfter is how often a wait says again what it waits for.
	repeatAfter = 10 * time.Second
)

// verdict is why an answer is not good.
type verdict struct {
	status   string        // for people, while there is patience
	patience time.Duration // how long it may last; zero is not at all
	fault    *faults.Fault
}

// judge looks at an answer or the error instead of it; nil means good.
type judge func(*answer, error) *verdict

// until asks again until the answer is good, or until what is wrong with it has
// lasted longer than its verdict allows.
func (t *Task) until(ctx context.Context, p place, good judge) (*answer, error) {
	began := time.Now()
	since := began // of the last change
	var got *answer
	var last *verdict
	err := wait.For(ctx, t.Limit, wait.Condition{
		What:   p.url + " shows which cluster it belongs to",
		Remote: true,
		Check: func(ctx context.Context) (bool, string, error) {
			a, err := t.fetch(ctx, p)
			if fault := tooSkewed(a); fault != nil {
				return false, "", fault
			}
			v := good(a, err)
			if v == nil {
				got = a
				return true, "", nil
			}
			if ctx.Err() != nil {
				return false, "", nil // the limit cut the call short: the verdict before it counts
			}
			now := time.Now()
			if last == nil || last.status != v.status {
				since = now
			}
			last = v
			if v.patience != unlimited && now.Sub(since) >= v.patience {
				return false, "", v.fault
			}
			return false, v.status + elapsed(now.Sub(began)), nil
		},
	})
	if err != nil {
		return nil, t.timedOut(err, last)
	}
	if s := got.skew; s.Abs() > skewWarning {
		workflow.Warn(ctx, skewText(s)+"; set it right before certificates or tokens seem to be over")
	}
	return got, nil
}

// elapsed makes a status that stays the same be reported again from time to
// time.
func elapsed(d time.Duration) string {
	if d < repeatAfter {
		return ""
	}
	return fmt.Sprintf(" (for %s)", d.Truncate(repeatAfter))
}

// timedOut says, when the limit is over, what was wrong all the time.
func (t *Task) timedOut(err error, last *verdict) error {
	var timeout *wait.TimeoutError
	if !errors.As(err, &timeout) || last == nil {
		return err
	}
	fault := *last.fault
	fault.What += fmt.Sprintf(", for %s now", t.Limit)
	fault.Exit = faults.CodeTimeout
	fault.Fixes = fault.Fixes.And("if it only needs longer, raise timeouts.discovery and run the same command again")
	return &fault
}
