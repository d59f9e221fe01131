package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
)

// Reboot reboots the hosts in turn. Once it has begun, its errors say how to continue.
func Reboot(ctx context.Context, in Input, o RebootOptions) (*Result, error) {
	resume := "to leave out the hosts that are done, add: --booted-before " + o.BootedBefore.UTC().Format(time.RFC3339)
	confirm, began := in.Confirm, false
	in.Confirm = func(ctx context.Context, r *Result) error {
		shown := *r
		shown.Notes = append([]string{"after an interruption, " + resume}, r.Notes...)
		err := confirm(ctx, &shown)
		began = err == nil
		return err
	}
	r, err := in.rebootOnceBack(ctx, o)
	if err == nil || !began || errors.Is(err, fleet.ErrOvertaken) {
		return r, err
	}
	fault := failure.AsFault(err)
	if ctx.Err() != nil {
		fault.Exit = faults.CodeInterrupted
	}
	fault.Fixes = fault.Fixes.And(resume)
	return nil, fault
}

// errBooting ends an attempt before its plan, and so frees the lock during the wait.
var errBooting = errors.New("a host may still be rebooting")

// rebootOnceBack gives a host that an interrupted run has sent down as long to come back as that
// run would have. After that time, the plan reports the host.
func (in Input) rebootOnceBack(ctx context.Context, o RebootOptions) (r *Result, err error) {
	in.Named = in.Limit
	deadline := time.Now().Add(fleet.BootTimeout)
	var booting []spec.Host
	holdBack := func(hosts []spec.Host) error {
		if !o.Continued || len(hosts) == 0 || !time.Now().Before(deadline) {
			return nil
		}
		booting = hosts
		return errBooting
	}
	op := operation{
		asks:      observe.RebootQuestions(),
		connected: func(f *fleet.Fleet) error { return holdBack(in.silentServers(f)) },
		plan: func(s *view.State) (*step.Plan, error) {
			if err := holdBack(plan.MayBeBooting(in.Spec, s)); err != nil {
				return nil, err
			}
			return plan.RebootAll(in.Spec, s, in.Options, o)
		},
	}
	err = fleet.Retry(ctx, 2*fleet.BootTimeout, func() (bool, error) {
		r, err = in.change(ctx, op)
		if !errors.Is(err, errBooting) {
			return false, err
		}
		fleet.AwaitAnswer(ctx, booting, in.Access, deadline)
		return true, err
	})
	return r, err
}

// silentServers returns the hosts other than workers that do not answer. The lock or the API may need them.
func (in Input) silentServers(f *fleet.Fleet) []spec.Host {
	servers := in.Spec.Present(spec.ControlPlane, spec.Etcd, spec.LoadBalancer)
	return slices.DeleteFunc(servers, func(h spec.Host) bool { return !fleet.IsSilence(f.Silent[h.Name]) })
}
