package maintenance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
)

// grace is how long a component may take to end.
const grace = 3 * time.Second

// announceLimit is how long node stop looks for a reason to warn. Recoveries wait for it.
const announceLimit = 3 * time.Second

func preflight(ctx context.Context, t *Task) error {
	hasOwnEndpoint := len(t.Balancers) > 0 && t.Virtual == nil
	if hasOwnEndpoint && !t.AllowOutage {
		workflow.Warn(ctx, "this load balancer has no virtual address, so clients that use it lose the API while it reboots")
	}
	return t.mayStop(ctx, "reboots")
}

// announceStop says what the API loses. The user has accepted that with --yes.
func announceStop(ctx context.Context, t *Task) error {
	limited, cancel := context.WithTimeout(ctx, announceLimit)
	defer cancel()
	if v := t.verdict(limited); v.Answer != survival.Yes && limited.Err() == nil {
		what, _ := outage.Describe(v, "is stopped")
		workflow.Warn(ctx, what)
	}
	return stop(ctx, t)
}

// stopped reports whether an earlier run has stopped the kubelet or etcd.
func (t *Task) stopped(ctx context.Context) bool {
	n, err := ReadNote(ctx, t.Host)
	return err == nil && n.Stopped && n.BootID == t.BootID
}

func skipCommand(t *Task) string {
	if t.Command == "" {
		return "no --run"
	}
	return ""
}

func runCommand(ctx context.Context, t *Task) error {
	if err := t.note(ctx, func(*Note) {}); err != nil {
		return err
	}
	if _, err := t.Host.Exec(ctx, "sh", "-c", t.Command); err != nil {
		return faults.CodeFailed.Fault("the command of --run failed, so the machine was not rebooted", err).With(
			faults.Say("correct it, and run the same command again"),
			faults.Here.Run("or put the machine back into service", "hactl node resume"))
	}
	return nil
}

func handOver(ctx context.Context, t *Task) error {
	// Others may have failed during the drain.
	if err := t.mayStop(ctx, "reboots"); err != nil {
		return err
	}
	if err := t.note(ctx, func(n *Note) { n.Stopped = true }); err != nil {
		return err
	}
	if err := t.passAddress(ctx); err != nil {
		return err
	}
	switch {
	case t.Restarter != nil:
		if err := t.Restarter.Shutdown(ctx); err != nil {
			return err
		}
	case t.Member != nil:
		t.moveLeader(ctx)
		if err := stop(ctx, t); err != nil {
			return err
		}
	}
	// Keepalived gives up the virtual address before the proxy closes its connections.
	for _, unit := range slices.Backward(t.Balancers) {
		if err := t.Host.Services().Stop(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

func stop(ctx context.Context, t *Task) error {
	if err := t.note(ctx, func(n *Note) { n.Stopped = true }); err != nil {
		return err
	}
	if err := t.Host.Services().Stop(ctx, t.Unit); err != nil || t.Pods == nil {
		return err
	}
	for _, component := range slices.Backward(staticpods.Components()) {
		if err := t.Pods.Recreate(ctx, component, grace); err != nil { // without the kubelet, it stays away
			return fmt.Errorf("stop %s: %w", component, err)
		}
	}
	left, err := t.Pods.Runtime.Containers(ctx, cri.Filter{Namespace: "kube-system", Name: "etcd"})
	for _, c := range left {
		if c.State == cri.Running {
			return faults.CodeFailed.Fault("etcd still runs, in the pod "+c.Pod, nil).With(
				faults.Here.Run("stop it", "crictl stop "+c.ID))
		}
	}
	return err
}

// reboot leaves the result the time to reach a caller on another machine.
func reboot(ctx context.Context, t *Task) error {
	if err := t.note(ctx, func(n *Note) { n.Scheduled = t.Now() }); err != nil {
		return err
	}
	_, err := t.Host.Exec(ctx, "systemd-run", "--quiet", "--collect", "--on-active=2s",
		"--timer-property=AccuracySec=100ms", "systemctl", "reboot")
	if err != nil {
		return faults.CodeFailed.Fault("systemd does not accept the reboot", err).With(
			faults.Here.Run("to put the machine back into service", "hactl node resume"))
	}
	return nil
}
