package host

import (
	"context"
	"time"
)

// ServiceAction is a request to a service manager.
type ServiceAction string

// The service actions.
const (
	StartService   ServiceAction = "start"
	StopService    ServiceAction = "stop"
	PauseService   ServiceAction = "pause"
	RestartService ServiceAction = "restart"
	EnableService  ServiceAction = "enable"
	ReloadService  ServiceAction = "reload unit"
	ReloadUnits    ServiceAction = "reload" // of the service manager, not of a unit
)

// Check returns a *UnitError or a *JobError for an action that a unit in this
// status cannot perform.
func (s ServiceStatus) Check(name string, a ServiceAction) error {
	switch {
	case !s.Exists:
		return &UnitError{Unit: name}
	case (a == ReloadService || a == PauseService) && !s.Active:
		return &JobError{Unit: name, Action: a, Result: "not running"}
	}
	return nil
}

// After returns the status of a healthy unit after the action.
func (s ServiceStatus) After(a ServiceAction) ServiceStatus {
	switch a {
	case StartService, RestartService:
		if a == StartService && s.Active {
			return s
		}
		s.Active, s.Failed, s.Restarts, s.Detail = true, false, 0, "active/running"
		s.Started = time.Now()
	case StopService:
		s.Active, s.Failed, s.Detail = false, false, "inactive/dead"
	case PauseService:
		s.Active = false
		s.Failed = true
		s.Detail = "activating/auto-restart"
	case EnableService:
		s.Enabled = true
	}
	return s
}

// Actions implements the methods of Services that differ only in the action,
// by one function.
type Actions func(ctx context.Context, unit string, a ServiceAction) error

// Start implements Services.
func (act Actions) Start(ctx context.Context, unit string) error {
	return act(ctx, unit, StartService)
}

// Stop implements Services.
func (act Actions) Stop(ctx context.Context, unit string) error {
	return act(ctx, unit, StopService)
}

// Pause implements Services.
func (act Actions) Pause(ctx context.Context, unit string) error {
	return act(ctx, unit, PauseService)
}

// Restart implements Services.
func (act Actions) Restart(ctx context.Context, unit string) error {
	return act(ctx, unit, RestartService)
}

// Enable implements Services.
func (act Actions) Enable(ctx context.Context, unit string) error {
	return act(ctx, unit, EnableService)
}

// ReloadUnit implements Services.
func (act Actions) ReloadUnit(ctx context.Context, unit string) error {
	return act(ctx, unit, ReloadService)
}
