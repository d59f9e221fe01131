package execute

import (
	"encoding/json"
	"slices"
	"sync"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
)

// untouched has the workers whose task has had nothing to change. A check after them would prove nothing about the
// next ones. It is safe for concurrent use.
type untouched struct {
	mu    sync.Mutex
	hosts []string
}

// note reads the result of a command, which speaks for a task only if that has no other step.
func (u *untouched) note(t step.Task, result []byte) {
	var r struct{ Untouched bool }
	isWholeTask := t.Role == spec.Worker && len(t.Steps) == 1
	if !isWholeTask || json.Unmarshal(result, &r) != nil || !r.Untouched {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.hosts = append(u.hosts, t.Host)
}

func (u *untouched) hasAll(wave []step.Task) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return !slices.ContainsFunc(wave, func(t step.Task) bool { return !slices.Contains(u.hosts, t.Host) })
}

func (u *untouched) clear() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.hosts = nil
}
