package preflight

import (
	"context"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/workflow"
)

// Fallback is another release of an image, for a machine that cannot get the one that hactl prefers.
type Fallback struct {
	Image string
	// Take, if set, makes the later phases use it.
	Take func()
}

// AllowFallback lets the pull of one of the task's images fall back to another.
func (t *Task) AllowFallback(image string, f Fallback) {
	if t.fallbacks == nil {
		t.fallbacks = map[string]Fallback{}
	}
	t.fallbacks[image] = f
}

// takePresentFallback reports whether the machine has the fallback of an image, and then takes it.
func (t *Task) takePresentFallback(ctx context.Context, image, why string) bool {
	f, allowed := t.fallbacks[image]
	if !allowed {
		return false
	}
	found, _ := t.Runtime.ImageExists(ctx, f.Image) // otherwise the error about the preferred image stands
	if found {
		f.take(ctx, why)
	}
	return found
}

// pullOrFallBack returns the error about the preferred image if neither can be had.
func (t *Task) pullOrFallBack(ctx context.Context, image string, turn chan struct{}) error {
	err := t.pull(ctx, image, turn)
	f, allowed := t.fallbacks[image]
	if err == nil || !allowed || ctx.Err() != nil {
		return err
	}
	why := textfile.Foreign(err.Error())
	if t.takePresentFallback(ctx, image, why) {
		return nil
	}
	if causeOf(err) == unreachable || t.pull(ctx, f.Image, turn) != nil {
		return err
	}
	f.take(ctx, why)
	return nil
}

func (f Fallback) take(ctx context.Context, why string) {
	workflow.Warn(ctx, "this machine takes "+f.Image+" instead, because "+why)
	if f.Take != nil {
		f.Take()
	}
}
