package host

import (
	"context"
	"errors"
	"sync"
)

// overlayServices records actions and keeps the status that they would lead to.
type overlayServices struct {
	Actions
	on    *Overlay
	mu    sync.Mutex
	units map[string]ServiceStatus // after the first action
	// unknown is set once the base's service manager did not answer.
	unknown error
}

// Status implements Services. It assumes that recorded actions succeeded.
func (o *overlayServices) Status(ctx context.Context, name string) (ServiceStatus, error) {
	if ctx.Err() != nil {
		return ServiceStatus{}, context.Cause(ctx)
	}
	o.mu.Lock()
	status, ok := o.units[name]
	o.mu.Unlock()
	if ok {
		return status, nil
	}
	status, err := o.on.base.Services().Status(ctx, name)
	var silent *ManagerError
	if errors.As(err, &silent) {
		o.mu.Lock()
		o.unknown = silent
		o.mu.Unlock()
		return ServiceStatus{Exists: true, Detail: "unknown", Unknown: silent}, nil
	}
	if err == nil && !status.Exists {
		status.Exists = o.on.hasUnit(name)
	}
	return status, err
}

func (o *overlayServices) act(ctx context.Context, name string, a ServiceAction) error {
	status, err := o.Status(ctx, name)
	if err != nil {
		return err
	}
	if err := status.Check(name, a); err != nil {
		return err
	}
	o.mu.Lock()
	status = status.After(a)
	status.Unknown = nil
	o.units[name] = status
	o.mu.Unlock()
	o.on.record(Change{Kind: ServiceChanged, Action: a, Unit: name})
	return nil
}

// Reload implements Services. It only records the action.
func (o *overlayServices) Reload(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	o.on.record(Change{Kind: ServiceChanged, Action: ReloadUnits})
	return nil
}
