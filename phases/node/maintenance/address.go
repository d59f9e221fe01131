package maintenance

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
)

// takeoverLimit is how long another Keepalived may take to hold an address that was given up. It needs
// less than one advertisement of 0.5 s, unless its host is busy.
const takeoverLimit = 4 * time.Second

// VirtualAddress is the one that this machine's Keepalived holds, or could.
type VirtualAddress struct {
	Address string
	// Unit is Keepalived's.
	Unit string
	// IsHere reports whether this machine has the address now, and Answers whether a load balancer listens there.
	IsHere  func() bool
	Answers func(context.Context) bool
}

// passAddress gives up the virtual address, and refuses to go on unless another host takes it. No other
// test is possible from here, because a Keepalived that waits says nothing.
func (t *Task) passAddress(ctx context.Context) error {
	v := t.Virtual
	if v == nil || t.AllowOutage || !v.IsHere() || !v.Answers(ctx) {
		return nil
	}
	if err := t.Host.Services().Stop(ctx, v.Unit); err != nil {
		return err
	}
	err := wait.For(ctx, takeoverLimit, wait.Condition{
		What:  "another host holds " + v.Address,
		Check: func(ctx context.Context) (bool, string, error) { return !v.IsHere() && v.Answers(ctx), "", nil },
	})
	if _, late := errors.AsType[*wait.TimeoutError](err); !late {
		return err
	}
	if err := t.Host.Services().Start(ctx, v.Unit); err != nil {
		return err
	}
	return faults.CodeUnsafe.Fault("no other host has taken over the virtual address "+v.Address+", so this one has taken it back",
		errors.New("clients could not reach the API while this machine reboots"),
		"on the other hosts of that address: systemctl status keepalived haproxy",
		"to put this machine back into service: hactl node resume", allowOutage)
}
