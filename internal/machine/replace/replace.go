// Package replace gives files a new content, and takes that back unless their readers work with it. It survives
// a crash at any point. It says which copies count: none that has expired, or whose file someone has edited
// since. It deletes none until a content has worked or the copy is back.
package replace

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// Change is one replacement of files that belong together.
type Change struct {
	Op state.Op
	// Files have the new contents. Nil as Data removes a file.
	Files []host.Content
	// Readers are the units and static pods that Use restarts. A repair needs them after an interruption.
	Readers []string
	// Works is what Use requires of a content besides its readers. The copies keep it for the next run.
	Works state.Worked
	// Use writes contents, restarts their readers, and returns nil once these work.
	Use func(context.Context, []host.Content) error
	// UseAgain does that with the previous contents after a failure. Nil means Use.
	UseAgain func(context.Context, []host.Content) error
	// Back is the warning for previous contents that are back and work, "" for none.
	Back string
}

// Run keeps a copy of each file, and calls Use. If that fails, Run brings the previous contents back, and returns
// the error of Use. The copies stay if ctx ends, so that the next run or a repair still has what last worked.
func Run(ctx context.Context, files host.Host, c Change) error {
	began := time.Now()
	for _, f := range c.Files {
		if _, err := Keep(ctx, files, c.Op, f, c.Works, c.Readers...); err != nil {
			return err
		}
	}
	failed := c.Use(ctx, c.Files)
	switch {
	case ctx.Err() != nil && failed != nil:
		return failed
	case failed == nil:
		return c.forget(context.WithoutCancel(ctx), files)
	}
	works, err := c.rollBack(ctx, files, began)
	failed = errors.Join(failed, err)
	if !works {
		for _, f := range c.Files {
			failed = NameEarlier(ctx, files, c.Op, f.Path, failed)
		}
	}
	return failed
}

// rollBack puts the copies back that were usable when the run began, and reports whether the readers work afterwards.
func (c Change) rollBack(ctx context.Context, files host.Host, began time.Time) (works bool, _ error) {
	var previous []host.Content
	for _, f := range c.Files {
		kept, err := Kept(ctx, files, c.Op, f.Path)
		switch {
		case err != nil:
			return false, err
		case usableAt(kept, began):
			previous = append(previous, host.Content{Path: f.Path, Data: kept.Data})
		case kept != nil && kept.Edited:
			workflow.Warn(ctx, f.Path+" was edited meanwhile, and stays as it is")
		}
	}
	if len(previous) == 0 {
		return false, nil
	}
	if c.UseAgain == nil {
		c.UseAgain = c.Use
	}
	failed := c.UseAgain(ctx, previous)
	if failed == nil && c.Back != "" && len(previous) == len(c.Files) {
		workflow.Warn(ctx, c.Back)
	}
	if failed == nil {
		return true, c.forget(ctx, files)
	}
	for _, f := range previous {
		if now, err := state.Content(ctx, files, f.Path); err != nil || state.Digest(now) != state.Digest(f.Data) {
			return false, fmt.Errorf("roll back %s: %w", f.Path, failed)
		}
	}
	if ctx.Err() != nil { // the next run must still know what has worked
		return false, failed
	}
	failed = fmt.Errorf("the previous files are back, but this fails with them, too: %w", failed)
	for _, f := range previous {
		failed = errors.Join(failed, GiveUp(ctx, files, c.Op, f.Path))
	}
	return false, failed
}

func (c Change) forget(ctx context.Context, files host.Host) error {
	for _, f := range c.Files {
		if err := Forget(ctx, files, state.CopyPath(c.Op, f.Path)); err != nil {
			return err
		}
	}
	return nil
}
