package execute

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

const (
	// schedulerPause is the time between two searches for pods that no node takes.
	schedulerPause = 10 * time.Second
	// schedulerReasons is the --output of kubectl get pods with a line for each: its name, and why no node takes it.
	schedulerReasons = `jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.reason=="Unschedulable")].message}{"\n"}{end}`
)

// awaitWorkload runs a step that waits for pods, and names one that no node takes: meanwhile, and in the step's
// error. The step keeps its time, because a node or a volume may still come.
func (x *executor) awaitWorkload(ctx context.Context, t step.Task, s step.Step) error {
	watching, stop := context.WithCancel(ctx)
	lastSeen := make(chan string, 1)
	go func() { lastSeen <- x.watchScheduler(watching, s) }()
	err := x.step(ctx, t, s)
	stop()
	why := <-lastSeen
	if fault, is := errors.AsType[*faults.Fault](err); is && why != "" {
		fault.Why = errors.Join(fault.Why, errors.New(why))
	}
	return err
}

// watchScheduler returns, when ctx ends, what it has last found, or "".
func (x *executor) watchScheduler(ctx context.Context, s step.Step) (why string) {
	h := x.fleet.Host(s.Host)
	list := plan.Kubectl(x.spec, h.Host, "get", "pods", "--namespace", s.Workload.Namespace, "--field-selector", "spec.nodeName=",
		"--request-timeout", schedulerPause.String(), "--output", schedulerReasons)
	for {
		select {
		case <-ctx.Done():
			return why
		case <-time.After(schedulerPause):
		}
		out, err := h.Query(ctx, fleet.Call{Argv: list})
		if err != nil { // the step reports the trouble of the host and of the API
			continue
		}
		now := firstUnscheduled(string(out), s.Workload)
		if now != "" && now != why {
			x.progress(s.Host, "waiting: "+now)
		}
		why = now
	}
}

func firstUnscheduled(lines string, w step.Workload) string {
	for line := range strings.Lines(lines) {
		pod, reason, _ := strings.Cut(strings.TrimSpace(line), " ")
		if reason != "" && strings.Contains(pod, w.Name) {
			return textfile.Foreign("no node takes the pod " + pod + ": " + reason)
		}
	}
	return ""
}
