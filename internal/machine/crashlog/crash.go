package crashlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
)

// maxExits is the number of exits after which a component counts as broken. A
// component that only started too early succeeds within its first attempts.
const maxExits = 3

// Newest returns the newest container of a static pod's component, and false if
// there is none or the runtime does not answer.
func Newest(ctx context.Context, r cri.Runtime, component string) (cri.Container, bool) {
	list, err := r.Containers(ctx, cri.Filter{Namespace: "kube-system", Name: component})
	if err != nil || len(list) == 0 {
		return cri.Container{}, false
	}
	return list[0], true
}

// Dead returns the component's newest container if it has exited, or else a zero
// Container.
func Dead(ctx context.Context, r cri.Runtime, component string) cri.Container {
	if c, ok := Newest(ctx, r, component); ok && c.State == cri.Exited {
		return c
	}
	return cri.Container{}
}

// Crashed returns a fault if the component of the exited container does not start,
// nil if it may still start. It counts all attempts of the kubelet, including
// those during earlier runs of hactl; a Watch counts only those of this run.
func Crashed(ctx context.Context, r cri.Runtime, dead cri.Container) error {
	return crashed(ctx, r, dead, dead.Attempt+1)
}

func crashed(ctx context.Context, r cri.Runtime, dead cri.Container, ends int) error {
	if dead.ID == "" || ends < maxExits {
		return nil
	}
	return notUp(dead.Name, fmt.Sprintf("%s exited %d times, last with code %d", dead.Name, ends, dead.ExitCode), LastWords(ctx, r, dead))
}

// ServiceCrashed returns a fault if the unit has failed at least ends times since
// its number of restarts was before, nil otherwise.
func ServiceCrashed(ctx context.Context, h host.Host, name, unit string, before, ends int) error {
	s, err := h.Services().Status(ctx, unit)
	if err != nil || !s.Failed {
		return nil
	}
	count := s.Restarts
	if count >= before { // otherwise it was started manually, which resets the counter
		count -= before
	}
	if count < ends {
		return nil
	}
	why := fmt.Sprintf("%s exited %d times (%s)", unit, count, s.Detail)
	return notUp(name, why, Journal(ctx, h, unit), "look at: journalctl -xeu "+strings.TrimSuffix(unit, ".service"))
}

func notUp(name, why string, lines []string, fixes ...string) error {
	fixes = slices.Concat(Hints(lines), fixes)
	if len(fixes) == 0 {
		fixes = []string{"correct what its last lines name"}
	}
	fixes = append(fixes, "then run the same command again: finished phases are kept")
	return faults.CodeFailed.Fault(name+" does not stay up", errors.New(why+Tail(lines)), fixes...)
}

// Watch counts how often a component of a static pod exits from now on. It ignores
// a container that has exited before, because the cause may have been fixed. Its
// methods are safe for concurrent use.
type Watch struct {
	runtime   cri.Runtime
	component string

	mu    sync.Mutex
	asked time.Time // when the runtime was last asked
	first int       // the first attempt that counts; -1 until there is one
}

// NewWatch returns a watch of the component. It begins with its first call.
func NewWatch(r cri.Runtime, component string) *Watch {
	return &Watch{runtime: r, component: component, first: -1}
}

// askInterval is how often a Watch asks the runtime. Waits call it every 100 ms, and a
// component that exits again and again is not urgent.
const askInterval = 500 * time.Millisecond

// Crashed returns a fault if the component does not start, nil if it may still
// start. It asks the runtime twice a second at most.
func (w *Watch) Crashed(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.asked) < askInterval {
		return nil
	}
	c, there := Newest(ctx, w.runtime, w.component)
	if there && w.first < 0 {
		w.first = c.Attempt
		if w.asked.IsZero() && c.State == cri.Exited {
			w.first++
		}
	}
	w.asked = time.Now()
	if !there || c.State != cri.Exited {
		return nil
	}
	return crashed(ctx, w.runtime, c, c.Attempt-w.first+1)
}

// Forgive makes the watch ignore one exit, because hactl stops the component.
func (w *Watch) Forgive() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.first >= 0 {
		w.first++
	}
}
