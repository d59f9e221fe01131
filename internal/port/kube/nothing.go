package kube

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/port/wait"
)

// NewMemory returns a cluster in memory without objects and controllers: an
// Overlay over an empty cluster. See apply.go for how Put differs from
// server-side apply.
func NewMemory() *Overlay { return NewOverlay(nothing{}) }

// nothing implements the methods that an Overlay calls on its base.
type nothing struct{ API }

// Get finds nothing.
func (nothing) Get(_ context.Context, obj Object) error {
	return apierrors.NewNotFound(schema.GroupResource{}, obj.GetName())
}

// List leaves the list empty.
func (nothing) List(_ context.Context, list runtime.Object, _, _ string) error {
	return fill(tree{}, list)
}

// Watch reports no changes. The channel is closed when ctx ends.
func (nothing) Watch(ctx context.Context, _ Object) (<-chan struct{}, error) {
	return new(wait.Hub[key]).Subscribe(ctx, key{}), context.Cause(ctx)
}

// Raw answers "ok" to the paths of health checks.
func (nothing) Raw(ctx context.Context, path string) ([]byte, error) {
	switch path {
	case "/livez", "/readyz", "/healthz":
		return []byte("ok"), context.Cause(ctx)
	}
	return nil, apierrors.NewNotFound(schema.GroupResource{}, path)
}
