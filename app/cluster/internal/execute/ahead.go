package execute

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config/kubeadm"
)

// refusalTime is how long the first control plane still waits for hosts that it does not need. One
// that is unfit says so at the beginning, and then no cluster is created.
const refusalTime = time.Second

// ahead is what hosts do for their join while the cluster is created.
type ahead struct {
	// prepared has a channel for each of them, which is closed when its preparation has ended.
	prepared  map[string]chan struct{}
	running   sync.WaitGroup
	stopPulls context.CancelFunc
}

// prepareNew runs the first stage of a new cluster. It returns when the hosts are prepared that
// are needed before the joins.
func (x *executor) prepareNew(ctx context.Context, s plan.Stage, later []plan.Stage) error {
	x.fleet.BeginStage(s.Name, s.Steps())
	if err := x.lock.Acquire(ctx); err != nil {
		return err
	}
	var needed, joining []plan.Task
	prepared := map[string]chan struct{}{}
	for _, t := range s.Tasks {
		if nextAction(later, t.Host) == plan.Join {
			joining, prepared[t.Host] = append(joining, t), make(chan struct{})
		} else {
			needed = append(needed, t)
		}
	}
	pulling, stop := context.WithCancel(ctx)
	x.ahead.prepared, x.ahead.stopPulls = prepared, stop
	ended := make(chan struct{})
	x.ahead.running.Go(func() {
		defer close(ended)
		fleet.Each(joining, func(t plan.Task) {
			defer close(prepared[t.Host])
			if x.task(ctx, t); t.Role == spec.ControlPlane && !x.halted.Load() {
				x.ahead.running.Go(func() { x.pull(pulling, t.Host) })
			}
		})
	})
	fleet.Each(needed, func(t plan.Task) { x.task(ctx, t) })
	select {
	case <-ended:
	case <-time.After(refusalTime):
	}
	return context.Cause(ctx)
}

// nextAction returns that of the first step that involves a host, "" if none does.
func nextAction(stages []plan.Stage, host string) plan.Action {
	for _, stage := range stages {
		for _, t := range stage.Tasks {
			i := slices.IndexFunc(t.Steps, func(s plan.Step) bool { return t.Host == host || s.Host == host || s.SourceHost == host })
			if i >= 0 {
				return t.Steps[i].Action
			}
		}
	}
	return ""
}

// pull fetches the images of a control plane early. Its join pulls what is missing, and reports errors.
func (x *executor) pull(ctx context.Context, host string) {
	h := x.fleet.Host(host)
	c := x.spec.Init(h.Host)
	if input, err := kubeadm.EncodeInit(c); err == nil && c.Node.PullPolicy != corev1.PullNever && ctx.Err() == nil {
		_, _ = h.Run(ctx, fleet.Call{Argv: []string{"hactl", "config", "images", "pull", "--config", "-"}, Stdin: bytes.NewReader(input)})
	}
}

// caughtUp waits for a host's preparation, and reports whether its next task may begin.
func (x *executor) caughtUp(host string) bool {
	prepared := x.ahead.prepared[host]
	if prepared == nil {
		return true
	}
	<-prepared
	return !x.failures.Has(host)
}

func (a *ahead) finish() {
	if a.stopPulls != nil {
		a.stopPulls()
	}
	a.running.Wait()
}
