package apptest

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// busyDelay is how long a busy API server takes for a read.
const busyDelay = 4 * time.Second

// Busy returns p with API servers that work, but take seconds for each read.
func Busy(p app.Ports) app.Ports {
	dial := p.DialAPI
	p.DialAPI = func(files host.Files, server string, kubeconfigs []string) kube.API {
		return busy{dial(files, server, kubeconfigs)}
	}
	return p
}

type busy struct{ kube.API }

func (busy) delay(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(busyDelay):
		return nil
	}
}

// Get implements kube.API.
func (b busy) Get(ctx context.Context, obj kube.Object) error {
	if err := b.delay(ctx); err != nil {
		return err
	}
	return b.API.Get(ctx, obj)
}

// List implements kube.API.
func (b busy) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	if err := b.delay(ctx); err != nil {
		return err
	}
	return b.API.List(ctx, list, namespace, selector)
}

// Raw implements kube.API.
func (b busy) Raw(ctx context.Context, path string) ([]byte, error) {
	if err := b.delay(ctx); err != nil {
		return nil, err
	}
	return b.API.Raw(ctx, path)
}
