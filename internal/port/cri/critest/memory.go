// Package critest has a cri.Runtime in memory, for tests. It passes the suite
// that every cri.Runtime passes.
package critest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/port/cri"
)

// Memory is a runtime that runs nothing and has what tests set. All methods are
// safe for concurrent use.
type Memory struct {
	mu         sync.Mutex
	status     cri.Status
	images     map[string]bool
	pull       func(context.Context, string) error
	containers map[string]cri.Container // by ID
	logs       map[string][]string      // by ID
	sandboxes  map[string]cri.Sandbox   // by ID
	onSandbox  func(cri.SandboxAction, cri.Sandbox) error
	broken     error
}

var _ cri.Runtime = (*Memory)(nil)

// NewMemory returns a ready runtime without images and containers. It can pull
// every image.
func NewMemory() *Memory {
	return &Memory{
		status:     cri.Status{Runtime: cri.Condition{Met: true}, CgroupDriver: "systemd"},
		images:     map[string]bool{},
		containers: map[string]cri.Container{},
		logs:       map[string][]string{},
		sandboxes:  map[string]cri.Sandbox{},
	}
}

// SetStatus sets the result of Status.
func (m *Memory) SetStatus(s cri.Status) { m.locked(func() { m.status = s }) }

// SetImages replaces the images that are on the machine.
func (m *Memory) SetImages(images ...string) {
	m.locked(func() {
		m.images = map[string]bool{}
		for _, i := range images {
			m.images[i] = true
		}
	})
}

// OnPull makes PullImage call pull and return its error. Nil makes every pull
// succeed.
func (m *Memory) OnPull(pull func(ctx context.Context, image string) error) {
	m.locked(func() { m.pull = pull })
}

// SetContainer adds the container, or replaces the one with its ID and its log.
func (m *Memory) SetContainer(c cri.Container, log ...string) {
	m.locked(func() {
		m.containers[c.ID] = c
		m.logs[c.ID] = slices.Clone(log)
	})
}

// Break makes every call return err, until it is called with nil.
func (m *Memory) Break(err error) { m.locked(func() { m.broken = err }) }

// Status returns what SetStatus set.
func (m *Memory) Status(ctx context.Context) (s cri.Status, err error) {
	err = m.call(ctx, func() { s = m.status })
	return s, err
}

// ImageExists reports whether the image was set or pulled.
func (m *Memory) ImageExists(ctx context.Context, image string) (found bool, err error) {
	err = m.call(ctx, func() { found = m.images[image] })
	return found, err
}

// PullImage adds the image, unless the function of OnPull returns an error.
func (m *Memory) PullImage(ctx context.Context, image string) error {
	var pull func(context.Context, string) error
	if err := m.call(ctx, func() { pull = m.pull }); err != nil {
		return err
	}
	if pull != nil {
		if err := pull(ctx, image); err != nil {
			return err
		}
	}
	return m.call(ctx, func() { m.images[image] = true })
}

// Containers lists the containers that match the filter.
func (m *Memory) Containers(ctx context.Context, f cri.Filter) (list []cri.Container, err error) {
	err = m.call(ctx, func() {
		for _, c := range m.containers {
			if matches(f, c) {
				list = append(list, c)
			}
		}
	})
	cri.SortContainers(list)
	return list, err
}

// Logs returns the last lines of the log.
func (m *Memory) Logs(ctx context.Context, c cri.Container, lines int) (found []string, err error) {
	err = m.call(ctx, func() { found = slices.Clone(m.logs[c.ID][max(0, len(m.logs[c.ID])-lines):]) })
	if err == nil && len(found) == 0 {
		return nil, fmt.Errorf("log of container %s: %w", c.Name, fs.ErrNotExist)
	}
	return found, err
}

func (m *Memory) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *Memory) call(ctx context.Context, f func()) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.broken != nil {
		return m.broken
	}
	f()
	return nil
}

// SetSandbox adds the sandbox or replaces the one with its ID. The
// containers of its Pod are those with the same namespace and pod.
func (m *Memory) SetSandbox(s cri.Sandbox) { m.locked(func() { m.sandboxes[s.ID] = s }) }

// OnSandbox makes f run before each action on a sandbox. If f returns an
// error, a removal returns it and changes nothing; a stop returns it, as
// after a failure of the network plugin, and has stopped the containers.
func (m *Memory) OnSandbox(f func(cri.SandboxAction, cri.Sandbox) error) {
	m.locked(func() { m.onSandbox = f })
}

// Sandboxes lists the set sandboxes.
func (m *Memory) Sandboxes(ctx context.Context) (list []cri.Sandbox, err error) {
	err = m.call(ctx, func() { list = slices.Collect(maps.Values(m.sandboxes)) })
	cri.SortSandboxes(list)
	return list, err
}

// StopContainer ends the container.
func (m *Memory) StopContainer(ctx context.Context, id string, _ time.Duration) error {
	return m.call(ctx, func() {
		if c, ok := m.containers[id]; ok && c.State == cri.Running {
			c.State = cri.Exited
			m.containers[id] = c
		}
	})
}

// StopSandbox ends the containers of the sandbox's Pod.
func (m *Memory) StopSandbox(ctx context.Context, id string) error {
	hooked, err := m.act(ctx, cri.Stop, id)
	if err != nil {
		return err
	}
	err = m.call(ctx, func() {
		s, ok := m.sandboxes[id]
		if !ok {
			return
		}
		s.Ready = false
		m.sandboxes[id] = s
		for id, c := range m.containers {
			if c.Namespace == s.Namespace && c.Pod == s.Pod && c.State == cri.Running {
				c.State, c.ExitCode = cri.Exited, 137
				m.containers[id] = c
			}
		}
	})
	if err == nil {
		err = hooked
	}
	return err
}

// RemoveSandbox removes the sandbox and the containers of its Pod.
func (m *Memory) RemoveSandbox(ctx context.Context, id string) error {
	hooked, err := m.act(ctx, cri.Remove, id)
	if err := errors.Join(err, hooked); err != nil {
		return err
	}
	return m.call(ctx, func() {
		s, ok := m.sandboxes[id]
		if !ok {
			return
		}
		delete(m.sandboxes, id)
		maps.DeleteFunc(m.containers, func(_ string, c cri.Container) bool {
			return c.Namespace == s.Namespace && c.Pod == s.Pod
		})
	})
}

// act calls the hook without the lock.
func (m *Memory) act(ctx context.Context, a cri.SandboxAction, id string) (hooked, err error) {
	var hook func(cri.SandboxAction, cri.Sandbox) error
	var s cri.Sandbox
	err = m.call(ctx, func() { hook, s = m.onSandbox, m.sandboxes[id] })
	if err == nil && hook != nil && s.ID != "" {
		hooked = hook(a, s)
	}
	return hooked, err
}

// matches reports whether the filter selects the container.
func matches(f cri.Filter, c cri.Container) bool {
	return (f.Namespace == "" || f.Namespace == c.Namespace) &&
		(f.Pod == "" || f.Pod == c.Pod) &&
		(f.Name == "" || f.Name == c.Name)
}
