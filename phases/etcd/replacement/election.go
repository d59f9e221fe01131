package replacement

import (
	"context"
	"time"

	"github.com/hactl/hactl/etcd"
)

// How long the other members may take to elect a leader, and how often they are asked meanwhile.
const (
	electionLimit = 5 * time.Second
	electionPause = 250 * time.Millisecond
)

// healthAfterElection asks again while this machine's member seems to be the only one. A first
// member with an empty disk confirms a list of itself alone. If it was the leader, the others
// cannot contradict that list until they have elected a new one.
func (t *Task) healthAfterElection(ctx context.Context, c etcd.Reporter) (etcd.Report, error) {
	began := time.Now()
	for {
		report, err := etcd.ConfirmHealth(ctx, c)
		alone := err == nil && len(report.Members) == 1 && t.isOwn(report.Members[0])
		if !alone || time.Since(began) >= electionLimit {
			return report, err
		}
		select {
		case <-time.After(electionPause):
		case <-ctx.Done():
			return report, context.Cause(ctx)
		}
	}
}
