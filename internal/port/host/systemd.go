package host

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
)

// jobCheck is how often the connection is checked while a job runs.
const jobCheck = 2 * time.Second

// systemd talks to systemd over one D-Bus connection, which it opens at the
// first call and reopens if it broke. Interface:
// https://www.freedesktop.org/software/systemd/man/latest/org.freedesktop.systemd1.html
type systemd struct {
	Actions
	mu   sync.Mutex
	conn *dbus.Conn
	done context.CancelFunc
}

func (s *systemd) open(ctx context.Context) (*dbus.Conn, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil && s.conn.Connected() {
		return s.conn, nil
	}
	s.closeLocked()
	// The library closes the connection when its context ends, but later
	// calls use this connection too.
	life, done := context.WithCancel(context.WithoutCancel(ctx))
	conn, err := dbus.NewWithContext(life)
	if err != nil {
		done()
		return nil, &ManagerError{Err: err}
	}
	// Without Subscribe, systemd reports only the jobs of this connection: a subscriber also
	// gets each change of each unit, of which a kubelet that starts causes thousands.
	s.conn, s.done = conn, done
	return conn, nil
}

func (s *systemd) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLocked()
}

func (s *systemd) closeLocked() {
	if s.conn == nil {
		return
	}
	s.done()
	s.conn.Close()
	s.conn = nil
}

// Status implements Services.
func (s *systemd) Status(ctx context.Context, name string) (ServiceStatus, error) {
	conn, err := s.open(ctx)
	if err != nil {
		return ServiceStatus{}, err
	}
	props, err := conn.GetUnitPropertiesContext(ctx, name)
	if err != nil {
		return ServiceStatus{}, fail(ctx, conn, err)
	}
	status := statusOf(props)
	if status.Exists && strings.HasSuffix(name, ".service") {
		restarts, err := conn.GetServicePropertyContext(ctx, name, "NRestarts")
		if err != nil {
			return ServiceStatus{}, fail(ctx, conn, err)
		}
		if n, ok := restarts.Value.Value().(uint32); ok {
			status.Restarts = int(n)
		}
	}
	return status, nil
}

// statusOf reads the properties of org.freedesktop.systemd1.Unit.
func statusOf(props map[string]any) ServiceStatus {
	text := func(name string) string {
		s, _ := props[name].(string)
		return s
	}
	active, sub := text("ActiveState"), text("SubState")
	status := ServiceStatus{
		Exists: text("LoadState") != "not-found",
		Active: active == "active" || active == "reloading",
		Failed: active == "failed" || strings.HasPrefix(sub, "auto-restart"),
		Detail: active + "/" + sub,
	}
	if entered, _ := props["ActiveEnterTimestamp"].(uint64); entered > 0 {
		status.Started = time.UnixMicro(int64(entered))
	}
	changed, _ := props["StateChangeTimestamp"].(uint64)
	if changed > 0 {
		status.Changed = time.UnixMicro(int64(changed))
	}
	for _, dependency := range []string{"WantedBy", "RequiredBy", "UpheldBy", "BoundBy"} {
		others, _ := props[dependency].([]string)
		status.PulledIn = status.PulledIn || len(others) > 0
	}
	status.NeedsReload, _ = props["NeedDaemonReload"].(bool)
	status.Rejected = text("LoadState") == "bad-setting" || text("LoadState") == "error"
	// The states for which systemctl is-enabled exits with 0.
	switch text("UnitFileState") {
	case "enabled", "enabled-runtime", "static", "alias", "indirect", "generated":
		status.Enabled = true
	}
	return status
}

// fail returns the cause of the end of ctx, a *ManagerError if the connection
// is broken, or else the error that systemd returned.
func fail(ctx context.Context, conn *dbus.Conn, err error) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case !conn.Connected():
		return &ManagerError{Err: err}
	}
	return fmt.Errorf("systemd: %w", err)
}

// act enables the unit, or starts a job of it and waits until the job ends. It
// returns a *JobError if the job fails.
func (s *systemd) act(ctx context.Context, name string, a ServiceAction) error {
	status, err := s.Status(ctx, name)
	if err != nil {
		return err
	}
	if err := status.Check(name, a); err != nil || a == EnableService && status.Enabled {
		return err
	}
	conn, err := s.open(ctx)
	if err != nil {
		return err
	}
	begin := conn.StartUnitContext
	switch a {
	case EnableService:
		if _, _, err := conn.EnableUnitFilesContext(ctx, []string{name}, false, false); err != nil {
			return fail(ctx, conn, err)
		}
		return s.Reload(ctx) // as systemctl enable does; UnitFileState is cached
	case PauseService:
		return pause(ctx, conn, name)
	case StopService:
		begin = conn.StopUnitContext
	case RestartService:
		begin = conn.RestartUnitContext
		if status.Restarts > 0 { // a restart out of a crash loop keeps the count, and the new process would look unsteady
			_ = conn.ResetFailedUnitContext(ctx, name)
		}
	case ReloadService:
		begin = conn.ReloadUnitContext
	}
	result := make(chan string, 1)
	if _, err := begin(ctx, name, "replace", result); err != nil {
		return fail(ctx, conn, err)
	}
	// The library does not report a broken connection.
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case r := <-result:
			if r != "done" {
				return &JobError{Unit: name, Action: a, Result: r}
			}
			return nil
		case <-time.After(jobCheck):
			if !conn.Connected() {
				return &ManagerError{Err: errors.New("the connection broke during a job")}
			}
		}
	}
}

// pause ends the main process of a service that systemd always restarts.
func pause(ctx context.Context, conn *dbus.Conn, name string) error {
	restart, err := conn.GetServicePropertyContext(ctx, name, "Restart")
	if err == nil && restart.Value.Value() == "always" {
		err = conn.KillUnitWithTarget(ctx, name, dbus.Main, int32(syscall.SIGTERM))
	}
	if err != nil {
		return fail(ctx, conn, err)
	}
	return nil
}

// Reload implements Services.
func (s *systemd) Reload(ctx context.Context) error {
	conn, err := s.open(ctx)
	if err != nil {
		return err
	}
	if err := conn.ReloadContext(ctx); err != nil {
		return fail(ctx, conn, err)
	}
	return nil
}
