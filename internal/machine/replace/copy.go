package replace

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// Usable reports whether there is a copy that a rollback may put back.
func Usable(c *state.Copy) bool { return usableAt(c, time.Now()) }

func usableAt(c *state.Copy, moment time.Time) bool { return intact(c) && !c.ExpiredAt(moment) }

// OnlyOld reports whether there is a copy that is not Usable only because of its age. It may still be tried as a
// remedy for readers that fail, but stays only if it helps.
func OnlyOld(c *state.Copy) bool { return intact(c) && c.ExpiredAt(time.Now()) }

func intact(c *state.Copy) bool { return c != nil && !c.Edited && c.Unreadable == "" }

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
	case Usable(kept):
		return kept.Data, nil
	}
	return state.Content(ctx, files, file)
}

// Previous is what a replacement goes back to.
type Previous struct {
	// Data is the Working content.
	Data []byte
	// Worked must also work with the next content.
	Worked state.Worked
}

// Keep stores the Working content of a file that is about to get the next one, with what works now or has worked
// before an interrupted run. It deletes no copy. One that cannot be put back stays in its place if the file only has
// to prove its present content, and is set aside otherwise.
func Keep(ctx context.Context, files host.Host, op state.Op, next host.Content, works state.Worked, readers ...string) (Previous, error) {
	kept, err := Kept(ctx, files, op, next.Path)
	if err != nil {
		return Previous{}, err
	}
	now, err := state.Content(ctx, files, next.Path)
	if err != nil {
		return Previous{}, err
	}
	previous := Previous{Data: now, Worked: works}
	onlyProves := state.Digest(now) == state.Digest(next.Data)
	if kept != nil && (onlyProves || !kept.ExpiredAt(time.Now())) {
		previous.Worked = withEarlier(works, kept)
	}
	var made time.Time
	switch {
	case Usable(kept):
		previous.Data = kept.Data
		made = kept.Made
	case kept != nil && onlyProves:
		return previous, nil
	default:
		if err := SetAside(ctx, files, op, next.Path); err != nil {
			return Previous{}, err
		}
	}
	record := state.Record{
		File: next.Path, Readers: readers, Worked: &previous.Worked, Made: made,
		Old: state.Digest(previous.Data), Written: []string{state.Digest(now), state.Digest(next.Data)},
	}
	if err := store(ctx, files, state.CopyPath(op, next.Path), record, previous.Data); err != nil {
		return Previous{}, fmt.Errorf("keep a copy of %s: %w", next.Path, err)
	}
	return previous, nil
}

// withEarlier adds what has worked before an interrupted run, whose content may have broken it since.
func withEarlier(works state.Worked, kept *state.Copy) state.Worked {
	earlier := kept.Worked
	if earlier == nil { // nothing says that it was broken before
		earlier = &state.Worked{Endpoint: true, Probes: true}
	}
	works.Endpoint = works.Endpoint || earlier.Endpoint
	works.Probes = works.Probes || earlier.Probes
	// A copy that is not usable outlasts failed runs. It must not demand data that a recovery has replaced.
	if earlier.Etcd.Cluster != 0 && Usable(kept) {
		works.Etcd = earlier.Etcd
	}
	return works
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

// GiveUp ends a failed replacement after its rollback. A copy that could not be put back stays as the mark of the
// operation, so that the next run does not take the failed content for one that works.
func GiveUp(ctx context.Context, files host.Host, op state.Op, file string) error {
	kept, err := Kept(ctx, files, op, file)
	if err != nil || kept == nil {
		return err
	}
	now, err := state.Content(ctx, files, file)
	isBack := state.Digest(now) == state.Digest(kept.Data)
	if err != nil || !isBack && !Usable(kept) {
		return err
	}
	return Forget(ctx, files, kept.Path)
}

// Translate gives the copies of all unfinished replacements an edit that their files are about to get from hactl,
// such as a new address. So they stay as usable as they are, and bring back nothing that the edit has removed.
func Translate(ctx context.Context, files host.Host, edit func([]byte) []byte) error {
	for _, p := range state.Unfinished(ctx, files, "") {
		c := p.Copy
		if !intact(c) {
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
		c.Made = c.Time
		c.Old = state.Digest(old)
		c.Written = []string{state.Digest(now), state.Digest(next)}
		if err := store(ctx, files, c.Path, c.Record, old); err != nil {
			return fmt.Errorf("edit the copy of %s: %w", c.File, err)
		}
	}
	return nil
}

func store(ctx context.Context, files host.Host, copyPath string, r state.Record, content []byte) error {
	r.Format = state.RecordFormat
	data, _ := json.Marshal(r) // all its fields can be encoded
	if err := files.WriteFile(ctx, state.RecordFile(copyPath), data, 0o600); err != nil {
		return err
	}
	return files.WriteFile(ctx, copyPath, content, 0o600)
}
