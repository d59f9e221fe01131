// Package hosttest has a host.Host in memory, for tests. It passes the suite
// that every host.Host passes.
package hosttest

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/internal/port/host"
)

// Memory is a machine in memory: it starts with an empty root directory, no
// programs and no units.
type Memory struct {
	*host.Overlay
	base *base
}

// base is the part of the machine that tests configure; the files are in the
// Overlay.
type base struct {
	host.Host
	services services
	mu       sync.Mutex
	programs map[string]func(argv []string) ([]byte, error)
	mounts   []string // in the order in which they were mounted
	unmount  func(path string, flags []host.UnmountFlag) error
}

// NewMemory returns a machine in memory.
func NewMemory() *Memory {
	b := &base{
		Host:     host.NewMemory(),
		programs: map[string]func([]string) ([]byte, error){},
		services: services{units: map[string]*unit{}},
	}
	b.services.Actions = b.services.act
	return &Memory{host.NewOverlay(b), b}
}

// Handle makes name a program of the machine: Probe and Exec call f with the
// whole argv and return what it returns.
func (m *Memory) Handle(name string, f func(argv []string) ([]byte, error)) {
	m.base.mu.Lock()
	defer m.base.mu.Unlock()
	m.base.programs[name] = f
}

// Services returns the machine's service manager.
func (m *Memory) Services() host.Services { return &m.base.services }

func (b *base) Services() host.Services { return &b.services }

func (b *base) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	b.mu.Lock()
	f := b.programs[argv[0]]
	b.mu.Unlock()
	if f == nil {
		return nil, &exec.Error{Name: argv[0], Err: exec.ErrNotFound}
	}
	return f(argv)
}

// Exec does what Probe does.
func (m *Memory) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	return m.Probe(ctx, argv...)
}

// SetMount mounts a file system on the directory, which it creates if it does
// not exist. A directory may have several mounts.
func (m *Memory) SetMount(path string) {
	path = filepath.Clean(path)
	if err := m.Mkdir(context.Background(), path, 0o755); err != nil {
		panic(err)
	}
	m.base.mu.Lock()
	defer m.base.mu.Unlock()
	m.base.mounts = append(m.base.mounts, path)
}

// HandleUnmount makes f run before each unmount of a mount point. If f
// returns an error, Unmount returns it and changes nothing.
func (m *Memory) HandleUnmount(f func(path string, flags []host.UnmountFlag) error) {
	m.base.mu.Lock()
	defer m.base.mu.Unlock()
	m.base.unmount = f
}

// MountPoints implements Mounts. The Overlay leaves out what was unmounted.
func (b *base) MountPoints(_ context.Context, dir string) ([]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(b.mounts), func(p string) bool {
		return dir != "/" && p != dir && !strings.HasPrefix(p, dir+"/")
	}), nil
}

// Unmount implements Mounts.
func (m *Memory) Unmount(ctx context.Context, path string, flags ...host.UnmountFlag) error {
	points, err := m.MountPoints(ctx, path)
	if err != nil || !slices.Contains(points, filepath.Clean(path)) {
		return err
	}
	m.base.mu.Lock()
	f := m.base.unmount
	m.base.mu.Unlock()
	if f != nil {
		if err := f(path, flags); err != nil {
			return err
		}
	}
	return m.Overlay.Unmount(ctx, path, flags...)
}

// services is a service manager in memory.
type services struct {
	host.Actions
	mu     sync.Mutex
	units  map[string]*unit
	broken error
}

type unit struct {
	status host.ServiceStatus
	hook   func(host.ServiceAction) error
}

// change calls f with the unit, which it adds if it does not exist.
func (s *services) change(name string, f func(*unit)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.units[name] == nil {
		s.units[name] = &unit{}
	}
	f(s.units[name])
}

// SetService makes the unit exist with this status.
func (m *Memory) SetService(name string, status host.ServiceStatus) {
	status.Exists = true
	m.base.services.change(name, func(u *unit) { u.status = status })
}

// HandleService makes f run before each action on the unit. If f returns an
// error, the action returns it and changes nothing; f may use SetService.
func (m *Memory) HandleService(name string, f func(host.ServiceAction) error) {
	m.base.services.change(name, func(u *unit) { u.hook = f })
}

// BreakServices makes the service manager return err, such as a *host.ManagerError,
// from all calls; nil repairs it.
func (m *Memory) BreakServices(err error) {
	m.base.services.mu.Lock()
	defer m.base.services.mu.Unlock()
	m.base.services.broken = err
}

// Status implements Services.
func (s *services) Status(ctx context.Context, name string) (status host.ServiceStatus, err error) {
	if ctx.Err() != nil {
		return status, context.Cause(ctx)
	}
	s.change(name, func(u *unit) { status, err = u.status, s.broken })
	return status, err
}

func (s *services) act(ctx context.Context, name string, a host.ServiceAction) error {
	status, err := s.Status(ctx, name)
	if err != nil {
		return err
	}
	if err := status.Check(name, a); err != nil {
		return err
	}
	var hook func(host.ServiceAction) error
	s.change(name, func(u *unit) { hook = u.hook })
	if hook != nil {
		if err := hook(a); err != nil {
			return err
		}
	}
	s.change(name, func(u *unit) { u.status = u.status.After(a) })
	return nil
}

// Reload implements Services. It does nothing.
func (s *services) Reload(ctx context.Context) error { return context.Cause(ctx) }
