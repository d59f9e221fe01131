// Package kubetest has a kube.API in memory, for tests. It passes the suite that
// every kube.API passes.
package kubetest

import (
	"context"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/port/kube"
)

// The verbs that only Intercept knows.
const (
	Get   kube.Verb = "get"
	List  kube.Verb = "list"
	Evict kube.Verb = "evict"
)

// Memory is a cluster in memory, at first without objects. It has no
// controllers. It answers "ok" to /livez, /readyz and /healthz.
type Memory struct {
	*kube.Overlay
	mu   sync.Mutex
	raw  map[string]func() ([]byte, error)
	hook func(kube.Verb, runtime.Object) error
}

// NewMemory returns a cluster in memory.
func NewMemory() *Memory {
	return &Memory{Overlay: kube.NewMemory(), raw: map[string]func() ([]byte, error){}}
}

// HandleRaw makes Raw call f for the path, whatever its query.
func (m *Memory) HandleRaw(path string, f func() ([]byte, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.raw[path] = f
}

// Intercept makes f run before each call; an error of f is the call's error.
// A second Intercept replaces the first.
func (m *Memory) Intercept(f func(kube.Verb, runtime.Object) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = f
}

// intercepted makes the call unless the hook of Intercept returns an error.
func (m *Memory) intercepted(ctx context.Context, verb kube.Verb, obj runtime.Object, call func() error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	m.mu.Lock()
	hook := m.hook
	m.mu.Unlock()
	if hook != nil {
		if err := hook(verb, obj); err != nil {
			return err
		}
	}
	return call()
}

// Get implements API.
func (m *Memory) Get(ctx context.Context, obj kube.Object) error {
	return m.intercepted(ctx, Get, obj, func() error { return m.Overlay.Get(ctx, obj) })
}

// List implements API.
func (m *Memory) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	return m.intercepted(ctx, List, list, func() error { return m.Overlay.List(ctx, list, namespace, selector) })
}

// Put implements API.
func (m *Memory) Put(ctx context.Context, obj kube.Object) error {
	return m.intercepted(ctx, kube.Put, obj, func() error { return m.Overlay.Put(ctx, obj) })
}

// Create implements API.
func (m *Memory) Create(ctx context.Context, obj kube.Object) error {
	return m.intercepted(ctx, kube.Put, obj, func() error { return m.Overlay.Create(ctx, obj) })
}

// Update implements API.
func (m *Memory) Update(ctx context.Context, obj kube.Object) error {
	return m.intercepted(ctx, kube.Update, obj, func() error { return m.Overlay.Update(ctx, obj) })
}

// Delete implements API.
func (m *Memory) Delete(ctx context.Context, obj kube.Object) error {
	return m.intercepted(ctx, kube.Delete, obj, func() error { return m.Overlay.Delete(ctx, obj) })
}

// Evict implements API.
func (m *Memory) Evict(ctx context.Context, pod *corev1.Pod) error {
	return m.intercepted(ctx, Evict, pod, func() error { return m.Overlay.Evict(ctx, pod) })
}

// Raw implements API; see HandleRaw.
func (m *Memory) Raw(ctx context.Context, path string) ([]byte, error) {
	path, _, _ = strings.Cut(path, "?")
	m.mu.Lock()
	f := m.raw[path]
	m.mu.Unlock()
	if f == nil || ctx.Err() != nil {
		return m.Overlay.Raw(ctx, path)
	}
	return f()
}
