package fleet

import (
	"context"
	"time"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/workflow"
)

// BootTimeout is how long a host may take to come back from a reboot.
const BootTimeout = 15 * time.Minute

// AwaitAnswer waits until each host answers, or until the deadline. A refused login is an answer.
// The outcome is only reported as events: the next Connect tells which hosts can be used.
func AwaitAnswer(ctx context.Context, hosts []spec.Host, o Options, deadline time.Time) {
	const step = "boot"
	f := &Fleet{options: o}
	f.BeginStage("wait", len(hosts))
	Each(hosts, func(h spec.Host) {
		_ = f.Track(h.Name, step, func() error {
			reason := "it may still be rebooting: waiting for up to " + time.Until(deadline).Round(time.Second).String()
			f.Notify(Event{Kind: workflow.Progress, Host: h.Name, Step: step, Reason: reason})
			return Retry(ctx, time.Until(deadline), func() (bool, error) {
				conn, err := o.Dialer.Dial(ctx, h.Destination)
				if err == nil {
					conn.Close()
				}
				return IsSilence(err), err
			})
		})
	})
}
