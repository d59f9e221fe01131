package repair

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/phases/repair/internal/edits"
	"github.com/hactl/hactl/templates/lbfiles"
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
func (t *inspector) changesOf(ctx context.Context, readers ...string) (list []change) {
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
			if unreadable || string(data) == old || !recorded && !isService(reader) {
				continue
			}
			now := edits.Mask(string(data))
			old = edits.Mask(old) // an earlier release may have missed a secret
			if now == old {
				continue
			}
			written := info.Changed
			if err == nil && written.Before(r.Seen) {
				written = t.lastTouched(ctx, written, file)
			}
			if onlyNewlyNamed := !recorded && written.Before(r.Seen); !onlyNewlyNamed {
				list = append(list, change{reader, file, old, now, r.Seen, written})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b change) int { return b.written.Compare(a.written) })
	return list
}

// lastTouched returns the later of a time and the last change of some inodes. Programs such as rsync and tar give
// a file an old date, but cannot set that of its inode.
func (t *inspector) lastTouched(ctx context.Context, latest time.Time, paths ...string) time.Time {
	if len(paths) == 0 {
		return latest
	}
	out, _ := t.Host.Probe(ctx, append([]string{"stat", "-L", "-c", "%Z"}, paths...)...) // it goes on after a missing file
	for word := range strings.FieldsSeq(string(out)) {
		if seconds, err := strconv.ParseInt(word, 10, 64); err == nil && time.Unix(seconds, 0).After(latest) {
			latest = time.Unix(seconds, 0)
		}
	}
	return latest
}

// suspicion says how clearly a log names one of the edits of a file.
func (c change) suspicion(log string) int {
	named, _, _ := edits.Named(c.old, c.now, log)
	return named.Suspicion(log)
}

// namedFirst returns changes with those first that a log names.
func namedFirst(changes []change, log string) []change {
	if log == "" {
		return changes
	}
	return slices.SortedStableFunc(slices.Values(changes), func(a, b change) int { return b.suspicion(log) - a.suspicion(log) })
}

// evidenceOf says when files have changed, and how. The lines that a log names come first.
func evidenceOf(changes []change, log string) (lines []string) {
	for _, c := range namedFirst(changes, log) {
		worked := fmt.Sprintf("after %s was seen working at %s", c.reader, stamp(c.seen))
		if c.written.IsZero() {
			lines = append(lines, textfile.Foreign(c.file)+" was removed "+worked)
			continue
		}
		lines = append(lines, fmt.Sprintf("%s was changed at %s, %s:", textfile.Foreign(c.file), stamp(c.written), worked))
		lines = append(lines, editsOf(c.old, c.now, log)...)
	}
	return lines
}

func editsOf(old, now, log string) (lines []string) {
	all := edits.Ranked(edits.Between(old, now), log)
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
func (t *inspector) Changes(ctx context.Context) []string {
	return evidenceOf(slices.DeleteFunc(t.changesOf(ctx, t.recordedReaders(ctx)...), change.followsCluster), "")
}

// followsCluster reports whether this is a load balancer's file that hactl has written with other servers.
func (c change) followsCluster() bool {
	return lbfiles.OriginOf([]byte(c.now)) == lbfiles.Own
}

// earlierChanges returns the lines in which the records differ from those before them.
func (t *inspector) earlierChanges(ctx context.Context) (lines []string) {
	for _, reader := range t.recordedReaders(ctx) {
		earlier, last := readRecordFile(ctx, t.Host, machinestate.Earlier(recordFile(reader))), readRecord(ctx, t.Host, reader)
		if earlier.Files == nil || last.Files == nil {
			continue
		}
		for _, file := range slices.Sorted(maps.Keys(last.Files)) {
			for _, line := range editsOf(earlier.Files[file], last.Files[file], "") {
				lines = append(lines, textfile.Foreign(file)+": "+line)
			}
		}
	}
	return lines
}

// Differences returns what has changed on this machine and in its files since the check passed.
func (t *Task) Differences(ctx context.Context) *machinestate.Report {
	r := machinestate.Examine(ctx, t.Host)
	r.Files, r.Earlier = t.Changes(ctx), append(t.earlierChanges(ctx), r.Earlier...)
	for _, unit := range t.podServices() {
		if len(t.loadedChanges(ctx, unit)) > 0 {
			r.Edited = append(r.Edited, unit)
		}
	}
	return r
}

// namedByMistake reports whether a missing file is expected only because of a changed line. Creating it
// would make the mistake permanent.
func (t *inspector) namedByMistake(ctx context.Context, f File) bool {
	return slices.ContainsFunc(t.changesOf(ctx, f.Readers...), func(c change) bool {
		isNew := func(name string) bool { return strings.Contains(c.now, "="+name) && !strings.Contains(c.old, "="+name) }
		return isNew(f.Path) || isNew(path.Dir(f.Path))
	})
}
