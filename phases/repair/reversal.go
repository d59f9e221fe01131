package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/phases/repair/internal/edits"
)

// reversal searches for the fewest edits without which a unit or component works.
type reversal struct {
	*Task
	failing string
	changes []change
	files   []File
	// log is what it has said about its failure.
	log string
	// most limits the trials of parts of each file; zero means mostTrials.
	most int

	// attempts are the sets of contents that have been tried, and failure is the first error.
	attempts [][]candidate
	failure  error
}

// run takes back the edits that the log names, then those of each file, and last all edits of each reader.
func (r *reversal) run(ctx context.Context) error {
	if r.followLog(ctx) {
		return context.Cause(ctx)
	}
	for _, c := range namedFirst(r.changes, r.log) {
		list, err := r.towardsRecord(ctx, c, r.files, r.log)
		if r.most > 0 && len(list) > r.most+1 {
			list = slices.Delete(list, r.most, len(list)-1)
		}
		if r.tryEach(ctx, list, err) {
			return context.Cause(ctx)
		}
	}
	for _, first := range r.changes {
		whole := map[change]string{}
		for _, c := range r.changes {
			if c.reader == first.reader {
				whole[c] = c.old
			}
		}
		if list := r.candidates(ctx, whole); len(list) > 1 && r.try(ctx, list...) == nil {
			return nil
		}
	}
	return cmp.Or(context.Cause(ctx), r.failure)
}

// followLog reports whether it has ended the failure. A program names only its first mistake, so each trial
// takes back one more edit, as long as the log moves on from the last one.
func (r *reversal) followLog(ctx context.Context) bool {
	texts, log, reader := map[change]string{}, r.log, ""
	for range cmp.Or(r.most, mostTrials) {
		var next change
		var named edits.Edit
		var text string
		for _, c := range r.changes {
			now, begun := texts[c]
			if !begun {
				now = c.now
			}
			e, without, found := edits.Named(c.old, now, log)
			if found && c.reader == cmp.Or(reader, c.reader) && e.Suspicion(log) > named.Suspicion(log) {
				next, named, text = c, e, without
			}
		}
		if next.file == "" {
			return false
		}
		texts[next], reader = text, next.reader
		list := r.candidates(ctx, texts)
		if list == nil {
			return false
		}
		err := r.try(ctx, list...)
		failed, is := errors.AsType[*trialError](err)
		if !is || named.Suspicion(failed.log) >= named.Suspicion(log) {
			return err == nil
		}
		log = failed.log
	}
	return false
}

// candidates returns masked texts as contents for their files, nil if one cannot or must not be used. A manifest
// comes last, because writing it starts its component.
func (r *reversal) candidates(ctx context.Context, texts map[change]string) (list []candidate) {
	var manifests []candidate
	for _, c := range r.changes {
		masked, chosen := texts[c]
		if !chosen {
			continue
		}
		f := c.among(r.files)
		text, whole := edits.Unmask(masked, r.text(ctx, c.file)+"\n"+string(f.Want))
		if !whole || text != "" && r.judgeData(ctx, f, []byte(text)).condition != "" || r.mayGoBack(ctx, c.reader, c.file, text) != nil {
			return nil
		}
		if f.Form == Manifest {
			manifests = append(manifests, candidate{f, text})
		} else {
			list = append(list, candidate{f, text})
		}
	}
	return append(list, manifests...)
}

// tryEach tries the contents of one file in turn, and reports whether the search is over. Refusal says why there are none.
func (r *reversal) tryEach(ctx context.Context, list []candidate, refusal error) bool {
	r.failure = cmp.Or(r.failure, refusal)
	return slices.ContainsFunc(list, func(c candidate) bool { return r.try(ctx, c) == nil || ctx.Err() != nil })
}

// try is a trial, unless the same contents have failed before.
func (r *reversal) try(ctx context.Context, list ...candidate) error {
	same := func(a, b candidate) bool { return a.Path == b.Path && a.text == b.text }
	if ctx.Err() != nil || slices.ContainsFunc(r.attempts, func(earlier []candidate) bool { return slices.EqualFunc(earlier, list, same) }) {
		return cmp.Or(context.Cause(ctx), r.failure)
	}
	err := r.trial(ctx, r.failing, list...)
	r.attempts, r.failure = append(r.attempts, list), cmp.Or(r.failure, err)
	return err
}
