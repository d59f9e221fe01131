package replace

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// asideDir has the copies of a file that were set aside.
func asideDir(file string) string { return path.Join(state.ReplacedDir, file) }

// SetAside ends the replacement of a file whose present content has not proven itself. The content of its copy, if it
// has one, goes to the backups, where Earlier finds it.
func SetAside(ctx context.Context, files host.Host, op state.Op, file string) error {
	kept, err := Kept(ctx, files, op, file)
	if err != nil {
		return err
	}
	if hasOtherContent(ctx, files, kept, file) {
		name := fmt.Sprintf("%s-%.8s", kept.Time.UTC().Format("20060102T150405Z"), state.Digest(kept.Data))
		if err := files.WriteFile(ctx, path.Join(asideDir(file), name), kept.Data, 0o600); err != nil {
			return fmt.Errorf("set the copy of %s aside: %w", file, err)
		}
	}
	return Forget(ctx, files, state.CopyPath(op, file))
}

// hasOtherContent reports whether there is a copy with a content that its file does not have.
func hasOtherContent(ctx context.Context, files host.Files, c *state.Copy, file string) bool {
	if c == nil || len(c.Data) == 0 {
		return false
	}
	now, err := state.Content(ctx, files, file)
	return err != nil || state.Digest(now) != state.Digest(c.Data)
}

// Earlier returns the paths of the contents that a file had before interrupted replacements, the oldest first.
func Earlier(ctx context.Context, files host.Files, op state.Op, file string) (paths []string) {
	info, _ := files.Stat(ctx, asideDir(file)) // most files have none
	for _, name := range slices.Sorted(slices.Values(info.Names)) {
		paths = append(paths, path.Join(asideDir(file), name))
	}
	if kept, _ := Kept(ctx, files, op, file); hasOtherContent(ctx, files, kept, file) {
		paths = append(paths, kept.Path)
	}
	return paths
}

// NameEarlier adds to an error, after which the readers of a file may not work, how to get back what the file had
// before an interrupted replacement.
func NameEarlier(ctx context.Context, files host.Files, op state.Op, file string, failed error) error {
	paths := Earlier(ctx, files, op, file)
	for i := range paths {
		paths[i] = textfile.Foreign(paths[i])
	}
	if len(paths) > 0 {
		earlier := "what " + textfile.Foreign(file) + " had before an interrupted run is kept in " + strings.Join(paths, " and ")
		return &earlierError{failed, earlier, "copy it over that file"}
	}
	if kept, _ := Kept(ctx, files, op, file); kept != nil && kept.Data == nil && !Usable(kept) {
		return &earlierError{failed, textfile.Foreign(file) + " did not exist before an interrupted run", "remove it"}
	}
	return failed
}

// earlierError is a failure with one more fix.
type earlierError struct {
	failed error
	// earlier says what a file had, and back how to restore that.
	earlier, back string
}

func (e *earlierError) Error() string { return e.failed.Error() + "; " + e.earlier }

func (e *earlierError) Unwrap() error { return e.failed }

// FixActions returns the fixes of the failure, and then the way back.
func (e *earlierError) FixActions() []faults.Action {
	back := faults.Say(e.earlier + "; to go back, " + e.back + " on this host")
	return faults.FixesOf(e.failed).With(back)
}

// Fix returns the FixActions as text.
func (e *earlierError) Fix() []string { return faults.Fixes(e.FixActions()).Texts() }
