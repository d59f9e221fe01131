package cri

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// Change is one action on a sandbox that was not performed.
type Change struct {
	Action  SandboxAction
	Sandbox Sandbox
}

// Overlay is a view of a runtime that only records what is to be stopped or
// removed. Later reads see it as stopped or removed.
type Overlay struct {
	Runtime
	mu      sync.Mutex
	ended   []string // containers
	changes []Change
}

// NewOverlay returns an Overlay over base.
func NewOverlay(base Runtime) *Overlay {
	return &Overlay{Runtime: base}
}

// Changes returns the recorded actions in order.
func (o *Overlay) Changes() []Change {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.changes)
}

// PullImage returns an error: callers must not pull in a dry run.
func (o *Overlay) PullImage(ctx context.Context, image string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return errors.New("pull " + image + ": a dry run pulls nothing")
}

// StopContainer is not recorded as a change: the kubelet would restart the
// container.
func (o *Overlay) StopContainer(ctx context.Context, id string, _ time.Duration) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ended = append(o.ended, id)
	return nil
}

// Sandboxes lists the sandboxes that are left.
func (o *Overlay) Sandboxes(ctx context.Context) ([]Sandbox, error) {
	list, err := o.Runtime.Sandboxes(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	list = slices.DeleteFunc(list, func(s Sandbox) bool { return o.did(Remove, hasID(s.ID)) })
	for i, s := range list {
		list[i].Ready = s.Ready && !o.did(Stop, hasID(s.ID))
	}
	return list, err
}

// did reports whether the action was recorded for such a sandbox.
func (o *Overlay) did(a SandboxAction, such func(Sandbox) bool) bool {
	return slices.ContainsFunc(o.changes, func(c Change) bool { return c.Action == a && such(c.Sandbox) })
}

func hasID(id string) func(Sandbox) bool { return func(s Sandbox) bool { return s.ID == id } }

// Containers lists the containers that are left.
func (o *Overlay) Containers(ctx context.Context, f Filter) ([]Container, error) {
	list, err := o.Runtime.Containers(ctx, f)
	if err != nil {
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	of := func(a SandboxAction, c Container) bool {
		return o.did(a, func(s Sandbox) bool { return s.Namespace == c.Namespace && s.Pod == c.Pod })
	}
	list = slices.DeleteFunc(list, func(c Container) bool { return of(Remove, c) })
	for i, c := range list {
		if c.State == Running && (of(Stop, c) || slices.Contains(o.ended, c.ID)) {
			list[i].State = Exited
		}
	}
	return list, nil
}

// StopSandbox records the action if the sandbox exists and is not stopped.
func (o *Overlay) StopSandbox(ctx context.Context, id string) error { return o.act(ctx, Stop, id) }

// RemoveSandbox records the action if the sandbox exists.
func (o *Overlay) RemoveSandbox(ctx context.Context, id string) error { return o.act(ctx, Remove, id) }

func (o *Overlay) act(ctx context.Context, a SandboxAction, id string) error {
	list, err := o.Sandboxes(ctx)
	if err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range list {
		if s.ID != id || a == Stop && !s.Ready {
			continue
		}
		o.changes = append(o.changes, Change{Action: a, Sandbox: s})
	}
	return nil
}
