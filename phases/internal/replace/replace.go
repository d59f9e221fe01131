// Package replace gives files a new content, and takes that back unless their readers work with it. It survives
// a crash at any point, and never puts a copy back over a file that someone has edited since.
package replace

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
)

// Change is one replacement of files that belong together.
type Change struct {
	Op state.Op
	// Files have the new contents. Nil as Data removes a file.
	Files []host.Content
	// Readers are the units and static pods that Use restarts. A repair needs them after an interruption.
	Readers []string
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
	for _, f := range c.Files {
		if _, err := Keep(ctx, files, c.Op, f, c.Readers...); err != nil {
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
	return errors.Join(failed, c.rollBack(ctx, files))
}

func (c Change) rollBack(ctx context.Context, files host.Host) error {
	var previous []host.Content
	for _, f := range c.Files {
		kept, err := Kept(ctx, files, c.Op, f.Path)
		if err != nil {
			return err
		}
		if kept.Usable() {
			previous = append(previous, host.Content{Path: f.Path, Data: kept.Data})
		} else {
			phases.Warn(ctx, f.Path+" was edited meanwhile, and stays as it is")
		}
	}
	if len(previous) == 0 {
		return c.forget(ctx, files)
	}
	if c.UseAgain == nil {
		c.UseAgain = c.Use
	}
	failed := c.UseAgain(ctx, previous)
	if failed == nil && c.Back != "" && len(previous) == len(c.Files) {
		phases.Warn(ctx, c.Back)
	}
	if failed == nil {
		return c.forget(ctx, files)
	}
	for _, f := range previous {
		if now, err := state.Content(ctx, files, f.Path); err != nil || state.Digest(now) != state.Digest(f.Data) {
			return fmt.Errorf("roll back %s: %w", f.Path, failed)
		}
	}
	return errors.Join(fmt.Errorf("the previous files are back, but this fails with them, too: %w", failed), c.forget(ctx, files))
}

func (c Change) forget(ctx context.Context, files host.Host) error {
	for _, f := range c.Files {
		if err := Forget(ctx, files, state.CopyPath(c.Op, f.Path)); err != nil {
			return err
		}
	}
	return nil
}

// Kept returns the copy that an operation has of a file, or nil.
func Kept(ctx context.Context, files host.Files, op state.Op, file string) (*state.Copy, error) {
	return state.ReadCopy(ctx, files, state.CopyPath(op, file))
}

// Working returns the content of a file with which its readers have last worked: the copy of an interrupted
// replacement if that is usable, or else the file itself. It returns nil if there was no file.
func Working(ctx context.Context, files host.Files, op state.Op, file string) ([]byte, error) {
	kept, err := Kept(ctx, files, op, file)
	switch {
	case err != nil:
		return nil, err
	case kept.Usable():
		return kept.Data, nil
	}
	return state.Content(ctx, files, file)
}

// Keep stores the Working content of a file that is about to get the next one, and returns it.
func Keep(ctx context.Context, files host.Host, op state.Op, next host.Content, readers ...string) ([]byte, error) {
	at := state.CopyPath(op, next.Path)
	kept, err := state.ReadCopy(ctx, files, at)
	if err != nil {
		return nil, err
	}
	now, err := state.Content(ctx, files, next.Path)
	if err != nil {
		return nil, err
	}
	old := now
	if kept.Usable() {
		old = kept.Data
	} else if err := Forget(ctx, files, at); err != nil {
		return nil, err
	}
	err = writeRecord(ctx, files, at, state.Record{
		File: next.Path, Readers: readers, Old: state.Digest(old), Written: []string{state.Digest(now), state.Digest(next.Data)},
	})
	if err == nil && !kept.Usable() {
		err = files.WriteFile(ctx, at, old, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("keep a copy of %s: %w", next.Path, err)
	}
	return old, nil
}

// Forget removes a copy and its record, if they exist.
func Forget(ctx context.Context, files host.Host, copyPath string) error {
	for _, file := range []string{copyPath, state.RecordFile(copyPath)} {
		if _, err := files.Stat(ctx, file); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := files.Remove(ctx, file); err != nil {
			return err
		}
	}
	return nil
}

// Translate gives the copies of all unfinished replacements an edit that their files are about to get from hactl,
// such as a new address. So they stay usable, and bring back nothing that the edit has removed.
func Translate(ctx context.Context, files host.Host, edit func([]byte) []byte) error {
	for _, p := range state.Unfinished(ctx, files, "") {
		c := p.Copy
		if !c.Usable() {
			continue
		}
		now, err := state.Content(ctx, files, c.File)
		if err != nil {
			return err
		}
		old, next := c.Data, now
		if old != nil {
			old = edit(old)
		}
		if next != nil {
			next = edit(next)
		}
		if bytes.Equal(old, c.Data) && bytes.Equal(next, now) {
			continue
		}
		c.Old, c.Written = state.Digest(old), []string{state.Digest(now), state.Digest(next)}
		err = writeRecord(ctx, files, c.Path, c.Record)
		if err == nil {
			err = files.WriteFile(ctx, c.Path, old, 0o600)
		}
		if err != nil {
			return fmt.Errorf("edit the copy of %s: %w", c.File, err)
		}
	}
	return nil
}

func writeRecord(ctx context.Context, files host.Host, copyPath string, r state.Record) error {
	r.Format = state.RecordFormat
	data, _ := json.Marshal(r) // it has only strings and a number
	return files.WriteFile(ctx, state.RecordFile(copyPath), data, 0o600)
}
