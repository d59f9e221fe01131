package kube

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/port/wait"
)

// Patient returns api with reads that wait for up to limit while no API server answers, or
// one that is busy or starting. A load balancer has no server to forward to for some seconds
// when it reloads or the API servers restart. After limit, the error is a
// *wait.TimeoutError. All other errors are returned at once. Writes and watches are those of
// api.
func Patient(api API, limit time.Duration) API { return patient{api, limit} }

type patient struct {
	API
	limit time.Duration
}

func (p patient) read(ctx context.Context, call func(context.Context) error) error {
	answers := wait.Succeeds("an API server answers", call, Temporary)
	answers.LimitName, answers.Remote = limitName, true
	return wait.For(ctx, p.limit, answers)
}

// Get implements API.
func (p patient) Get(ctx context.Context, obj Object) error {
	return p.read(ctx, func(ctx context.Context) error { return p.API.Get(ctx, obj) })
}

// List implements API.
func (p patient) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	return p.read(ctx, func(ctx context.Context) error { return p.API.List(ctx, list, namespace, selector) })
}

// Raw implements API.
func (p patient) Raw(ctx context.Context, path string) (body []byte, err error) {
	err = p.read(ctx, func(ctx context.Context) (err error) {
		body, err = p.API.Raw(ctx, path)
		return err
	})
	return body, err
}
