package wait

import (
	"context"
	"sync"
)

// Hub notifies watchers of changes. The zero value is ready for use.
type Hub[K comparable] struct {
	mu       sync.Mutex
	watchers map[chan struct{}]K
}

// Subscribe returns a channel that gets a value after each Notify that matches
// the key. A slow receiver may miss values, but never the last one. The channel
// is closed when ctx ends.
func (h *Hub[K]) Subscribe(ctx context.Context, key K) <-chan struct{} {
	changes := make(chan struct{}, 1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watchers == nil {
		h.watchers = map[chan struct{}]K{}
	}
	h.watchers[changes] = key
	context.AfterFunc(ctx, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.watchers, changes)
		close(changes)
	})
	return changes
}

// Notify wakes the watchers whose keys match.
func (h *Hub[K]) Notify(matches func(K) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for changes, key := range h.watchers {
		if matches(key) {
			Wake(changes)
		}
	}
}

// Wake sends without blocking. If the channel already holds a value, that
// suffices.
func Wake(changes chan<- struct{}) {
	select {
	case changes <- struct{}{}:
	default:
	}
}
