package observe

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/phases/health"
)

// earlyStatus is a status that is asked for beside the hosts' facts, which have yet to tell who has joined.
type earlyStatus struct {
	planes []*fleet.Host
	asked  fleet.Moment
	cancel context.CancelFunc
	// done is closed once the other fields have the results of firstStatus.
	done   chan struct{}
	status *health.Status
	via    *fleet.Host
	err    error
}

// askEarly takes the control planes on which hactl is installed for those that have joined. The caller abandons the result.
func (o *observer) askEarly(ctx context.Context) *earlyStatus {
	planes := slices.DeleteFunc(planesOf(o.fleet), func(h *fleet.Host) bool { return !h.Installed() })
	ctx, cancel := context.WithCancel(ctx)
	e := &earlyStatus{planes: planes, asked: o.fleet.Now(), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(e.done)
		e.status, e.via, e.err = firstStatus(ctx, planes, o.statusCommand()...)
	}()
	return e
}

func (e *earlyStatus) abandon() {
	e.cancel()
	<-e.done
}

// statusOf is firstStatus. It asks again unless the early status is current, is from these control planes, and no host
// has had to finish an earlier command.
func (o *observer) statusOf(ctx context.Context, planes []*fleet.Host) (*health.Status, *fleet.Host, error) {
	e := o.early
	if slices.Equal(e.planes, planes) && o.fleet.IsCurrent(e.asked) && !o.wasBusy.Load() {
		<-e.done
		return e.status, e.via, e.err
	}
	e.abandon()
	return firstStatus(ctx, planes, o.statusCommand()...)
}

func (o *observer) statusCommand() []string {
	args := []string{"status"}
	if !o.asks.ManualChanges {
		args = append(args, "--skip-diff")
	}
	if o.search != nil {
		args = append(args, "--diagnose-objects")
	}
	return args
}
