package kube

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// The pause between two attempts to connect a watch is a twentieth of the
	// time since the connection was lost, within these limits.
	shortestPause = 20 * time.Millisecond
	longestPause  = 2 * time.Second
)

// Watch implements API. It also sends after it has connected, because earlier
// changes may be lost. The channel is closed when ctx ends.
func (c *Client) Watch(ctx context.Context, obj Object) (<-chan struct{}, error) {
	k, err := kindOf(obj)
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	r := call{
		method: http.MethodGet, path: k.path(obj.GetNamespace(), ""),
		query: url.Values{"watch": {"true"}},
	}
	if name := obj.GetName(); name != "" {
		r.query.Set("fieldSelector", "metadata.name="+name)
	}
	changes := make(chan struct{}, 1)
	go func() {
		defer close(changes)
		lost := time.Now()
		for ctx.Err() == nil {
			if c.stream(ctx, r, changes) {
				lost = time.Now()
			}
			select {
			case <-ctx.Done():
			case <-time.After(min(max(time.Since(lost)/20, shortestPause), longestPause)):
			}
		}
	}()
	return changes, nil
}

// stream sends changes until the connection ends, and reports whether there was
// a connection. The server first sends existing objects as changes.
func (c *Client) stream(ctx context.Context, r call, changes chan<- struct{}) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late := time.AfterFunc(callLimit, cancel)
	resp, err := c.send(ctx, r)
	if err != nil {
		return false
	}
	late.Stop()
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return false
	}
	wait.Wake(changes)
	body := &limitedReader{from: resp.Body}
	events := json.NewDecoder(body)
	for {
		body.left = sizeLimit
		var event struct {
			Type watch.EventType `json:"type"`
		}
		if err := events.Decode(&event); err != nil || event.Type == watch.Error {
			return true
		}
		wait.Wake(changes)
	}
}
