package repair

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/repair/internal/edits"
)

// mostShownEdits is how many edits of one file are evidence.
const mostShownEdits = 4

// change is a file that differs from the one with which its reader has last worked.
type change struct {
	reader, file string
	// old and now are masked, and "" for a file that does not exist.
	old, now      string
	seen, written time.Time
}

// changesOf returns those of some readers, the latest first.
func (t *Task) changesOf(ctx context.Context, readers ...string) (list []change) {
	for _, reader := range readers {
		r := readRecord(ctx, t.Host, reader)
		if r.Files == nil {
			r = t.recordFromRuntime(ctx, reader)
		}
		if r.Files == nil {
			continue
		}
		files := slices.AppendSeq(t.settingsOf(ctx, reader), maps.Keys(r.Files))
		slices.Sort(files)
		for _, file := range slices.Compact(files) {
			old, recorded := r.Files[file]
			data, err := t.Host.ReadHead(ctx, file, textLimit)
			info, _ := t.Host.Stat(ctx, file)
			unreadable := err != nil && !errors.Is(err, fs.ErrNotExist) || len(data) == textLimit
			onlyNewlyNamed := !recorded && (info.Changed.Before(r.Seen) || !isService(reader))
			if unreadable || onlyNewlyNamed || string(data) == old {
				continue
			}
			now := edits.Mask(string(data))
			old = edits.Mask(old) // an earlier release may have missed a secret
			if now != old {
				list = append(list, change{reader, file, old, now, r.Seen, info.Changed})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b change) int { return b.written.Compare(a.written) })
	return list
}

// evidenceOf says when files have changed, and how.
func evidenceOf(changes []change) (lines []string) {
	for _, c := range changes {
		worked := fmt.Sprintf("after %s was seen working at %s", c.reader, stamp(c.seen))
		if c.written.IsZero() {
			lines = append(lines, phases.Foreign(c.file)+" was removed "+worked)
			continue
		}
		lines = append(lines, fmt.Sprintf("%s was changed at %s, %s:", phases.Foreign(c.file), stamp(c.written), worked))
		lines = append(lines, editsOf(c.old, c.now)...)
	}
	return lines
}

func editsOf(old, now string) (lines []string) {
	all := edits.Between(old, now)
	for _, e := range all[:min(len(all), mostShownEdits)] {
		lines = append(lines, e.String())
	}
	if len(all) > mostShownEdits {
		lines = append(lines, fmt.Sprintf("and %d more changes", len(all)-mostShownEdits))
	}
	return lines
}

// Changes returns the lines that have changed since this machine's services and components were last
// seen working. They are no damage, but may explain trouble that only shows elsewhere.
func (t *Task) Changes(ctx context.Context) []string {
	return evidenceOf(t.changesOf(ctx, t.recordedReaders(ctx)...))
}

// namedByMistake reports whether a missing file is expected only because of a changed line. Creating it
// would make the mistake permanent.
func (t *Task) namedByMistake(ctx context.Context, f File) bool {
	return slices.ContainsFunc(t.changesOf(ctx, f.Readers...), func(c change) bool {
		isNew := func(name string) bool { return strings.Contains(c.now, "="+name) && !strings.Contains(c.old, "="+name) }
		return isNew(f.Path) || isNew(path.Dir(f.Path))
	})
}
