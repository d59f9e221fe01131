package kube

import (
	"context"
	"net/http"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

type answersKey struct{}

// question is a Get of one user at one server.
type question struct{ server, user, path string }

type answer struct {
	data     []byte
	notFound error
}

// ReadOnce returns a context in which each Client.Get repeats the first answer about an object. It is for
// a short look that changes nothing and waits for no change. Failures are not repeated.
func ReadOnce(ctx context.Context) context.Context {
	return context.WithValue(ctx, answersKey{}, &sync.Map{})
}

func (c *Client) read(ctx context.Context, path string) ([]byte, error) {
	get := call{method: http.MethodGet, path: path}
	answers, wanted := ctx.Value(answersKey{}).(*sync.Map)
	if !wanted {
		return c.do(ctx, get)
	}
	conn, err := c.connect(ctx)
	if err != nil {
		return c.do(ctx, get)
	}
	q := question{conn.base.String(), conn.certFile + string(conn.config.CertData) + conn.config.BearerToken, path}
	stored, _ := answers.Load(q)
	earlier, known := stored.(answer)
	if known {
		return earlier.data, earlier.notFound
	}
	data, err := c.do(ctx, get)
	if err == nil || apierrors.IsNotFound(err) {
		answers.Store(q, answer{data, err})
	}
	return data, err
}
