package daemonset

import (
	"context"
	"sync"
)

// Progress says how far a rollout has come. The check of a wait sets it, and the wait reads it from another goroutine.
type Progress struct {
	mu   sync.Mutex
	text string
}

// Set replaces the text.
func (p *Progress) Set(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.text = text
}

// Text is for wait.Condition.
func (p *Progress) Text(context.Context) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text
}
