package maintenance

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// shutdownLimit is the time after which a reboot that has not happened counts as failed.
	shutdownLimit = 2 * time.Minute
	// noticed is how long load balancers and Keepalived take to count on a machine again.
	noticed = 4 * time.Second
)

// Rebooting reports whether the machine is about to go down.
func (t *Task) Rebooting(ctx context.Context) bool {
	n, err := ReadNote(ctx, t.Host)
	return err == nil && n.BootID == t.BootID && t.Now().Sub(n.Scheduled) < shutdownLimit
}

func startUnlessRebooting(ctx context.Context, t *Task) error {
	n, err := t.readNote(ctx)
	if err != nil {
		return err
	}
	if n.BootID == t.BootID && !n.Scheduled.IsZero() {
		if t.Rebooting(ctx) {
			fault := faults.CodeUnsafe.Fault("this machine is about to reboot", nil, "run the same command after the reboot")
			return &nodeinfo.ReasonError{Reason: nodeinfo.ReasonRebooting, Err: fault}
		}
		workflow.Warn(ctx, "the machine has not rebooted; to see what prevents it: systemd-inhibit --list")
	}
	return start(ctx, t)
}

func start(ctx context.Context, t *Task) error {
	if t.stopped(ctx) {
		if err := t.note(ctx, func(n *Note) { n.Stopped = false }); err != nil {
			return err
		}
	}
	for _, unit := range slices.Concat(t.Balancers, []string{t.Unit}) {
		if unit == "" {
			continue
		}
		if err := t.Host.Services().Start(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

// awaitUnlocked gives way to other commands: a repair may be what the machine needs to serve again.
func awaitUnlocked(ctx context.Context, t *Task) error {
	if t.Unlock == nil {
		return await(ctx, t)
	}
	before, _ := ReadNote(ctx, t.Host) // a damaged one is about to be removed
	t.Unlock()
	if err := await(ctx, t); err != nil {
		return err
	}
	var busy error
	err := wait.For(ctx, t.Limit, wait.Condition{What: "no other hactl changes this node", Check: func(ctx context.Context) (bool, string, error) {
		if busy = t.Lock(ctx); busy != nil {
			return false, busy.Error(), nil
		}
		return true, "", nil
	}})
	if err != nil {
		return cmp.Or(context.Cause(ctx), busy, err)
	}
	if now, _ := ReadNote(ctx, t.Host); now != before && now != (Note{}) {
		return faults.CodeUnsafe.Fault("another command has taken this machine out of service again", nil, "once its work is done: hactl node resume")
	}
	return nil
}

func await(ctx context.Context, t *Task) error {
	var list []wait.Condition
	if t.Member != nil {
		list = append(list, t.steady("this machine's etcd is in sync", 0, t.memberServes))
	}
	if t.Server != nil {
		list = append(list, t.steady("kube-apiserver is ready", noticed, t.serverReady))
	}
	if len(t.Balancers) > 0 {
		list = append(list, t.steady("the load balancer is running", noticed, t.balancersRun))
	}
	if t.API != nil {
		list = append(list, t.steady("the Node is Ready", 0, t.nodeReady))
	}
	return wait.All(ctx, t.Limit, list...)
}

// steady returns the condition that a check has succeeded for a period without a break.
func (t *Task) steady(what string, period time.Duration, check func(context.Context) error) wait.Condition {
	var since time.Time
	return wait.Condition{What: what, LimitName: "--timeout", Check: func(ctx context.Context) (bool, string, error) {
		if err := check(ctx); err != nil {
			since = time.Time{}
			return false, textfile.Foreign(err.Error()), nil
		}
		if since.IsZero() {
			since = t.Now()
		}
		return t.Now().Sub(since) >= period, "waiting for the other machines to notice", nil
	}}
}

func (t *Task) serverReady(ctx context.Context) error {
	return kube.Probe(ctx, t.Server, wait.Busy).Err
}

func (t *Task) balancersRun(ctx context.Context) error {
	for _, unit := range t.Balancers {
		s, err := t.Host.Services().Status(ctx, unit)
		if err != nil {
			return err
		}
		if !s.Active {
			return errors.New(unit + " is " + s.Detail)
		}
	}
	return nil
}

// nodeReady compares the boot, because a Node stays Ready throughout a quick reboot.
func (t *Task) nodeReady(ctx context.Context) error {
	note, err := t.readNote(ctx)
	if err != nil {
		return err
	}
	n, err := t.node(ctx)
	switch {
	case err != nil:
		return err
	case n.Status.NodeInfo.BootID != t.BootID:
		return errors.New("the kubelet has not reported since the boot: journalctl -u kubelet")
	case !kube.NodeReady(*n) && !note.NotReady:
		return errors.New("to see why it is not: kubectl describe node " + t.Name)
	}
	return nil
}
