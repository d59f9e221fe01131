package cri_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
)

func TestMemory(t *testing.T) {
	testRuntime(t, func(t *testing.T) fixture {
		m := critest.NewMemory()
		return filled(m)
	})
}

func TestMemoryBreaks(t *testing.T) {
	m, broken := critest.NewMemory(), errors.New("the runtime is gone")
	m.Break(broken)
	if _, err := m.Status(t.Context()); !errors.Is(err, broken) {
		t.Errorf("Status() = %v, want %v", err, broken)
	}
	m.Break(nil)
	if _, err := m.Status(t.Context()); err != nil {
		t.Errorf("Status() after it was mended: %v", err)
	}
}

func TestOverlay(t *testing.T) {
	testRuntime(t, func(t *testing.T) fixture {
		f := filled(critest.NewMemory())
		f.Runtime = cri.NewOverlay(f.Runtime)
		return f
	})
}

func TestOverlayChangesNothing(t *testing.T) {
	m := critest.NewMemory()
	f := filled(m)
	before, err := m.Sandboxes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	o := cri.NewOverlay(m)
	if err := errors.Join(o.StopSandbox(t.Context(), "s2"), o.StopSandbox(t.Context(), "s2"),
		o.RemoveSandbox(t.Context(), "s2"), o.RemoveSandbox(t.Context(), "s2")); err != nil {
		t.Fatal(err)
	}
	after, err := m.Sandboxes(t.Context())
	if diff := cmp.Diff(before, after); diff != "" || err != nil {
		t.Errorf("the base changed: %v, -want +got:\n%s", err, diff)
	}
	stopped := f.Sandboxes[0]
	stopped.Ready = false
	want := []cri.Change{{Action: cri.Stop, Sandbox: f.Sandboxes[0]}, {Action: cri.Remove, Sandbox: stopped}}
	if diff := cmp.Diff(want, o.Changes()); diff != "" {
		t.Errorf("what would change: -want +got:\n%s", diff)
	}
}
