package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/repair/internal/edits"
	"github.com/hactl/hactl/templates/lbfiles"
)

// mostTrials is how many contents of one file are tried before the whole earlier one, each with a restart.
const mostTrials = 6

// isSetting reports whether a file has settings, which people edit.
func (f File) isSetting() bool {
	return slices.Contains([]Form{Text, Unit, Manifest, KubeletConfig, KubeletFlags, BalancerConfig, SandboxConfig}, f.Form)
}

// candidate is a content for a file; "" removes it.
type candidate struct {
	File
	text string
}

// blame puts changes first among the evidence of a finding, and returns those that may be taken back.
func (t *Task) blame(ctx context.Context, f *finding, changes []change) (revertible []change) {
	evidence := evidenceOf(changes, strings.Join(f.Evidence, "\n"))
	for _, c := range changes {
		cause := t.outdatedBy(ctx, c.reader)
		switch {
		case cause != "":
			evidence = append(evidence, cause+" has changed too, so hactl does not put the earlier "+c.file+" back")
		case c.hasLostItsServers():
		default:
			revertible = append(revertible, c)
		}
	}
	f.Evidence = append(evidence, f.Evidence...)
	return revertible
}

// hasLostItsServers reports whether this is a load balancer's file without edits that is cut off. Its list
// of servers may have followed the cluster since the record, so a new rendering is better.
func (c change) hasLostItsServers() bool {
	old, now := []byte(c.old), []byte(c.now)
	return lbfiles.OriginOf(old) == lbfiles.Own && len(now) < len(old)*9/10
}

// reversals returns the usable contents between a file's present one and another, the closest first,
// or else why there is none. Both are masked, and secrets come from the present file and from plain.
func (t *Task) reversals(ctx context.Context, f File, old, hint string, allowed func(string) error) (list []candidate, _ error) {
	now := t.text(ctx, f.Path)
	var refusal error
	for _, masked := range edits.Reversals(old, edits.Mask(now), hint) {
		text, whole := edits.Unmask(masked, now+"\n"+string(f.Want))
		switch {
		case !whole:
			refusal = errors.New("a line with a secret has changed, and records have no secrets")
		case text != "" && t.judgeData(ctx, f, []byte(text)).condition != "":
		case len(list) < mostTrials, masked == old:
			refusal = allowed(text)
			if refusal == nil {
				list = append(list, candidate{f, text})
			}
		}
	}
	if len(list) == 0 {
		return nil, cmp.Or(refusal, errors.New("no other content of "+f.Path+" is known"))
	}
	return list, nil
}

// among returns the changed file as the inventory has it, with only this reader.
func (c change) among(files []File) File {
	f := File{Path: c.file, Mode: 0o644}
	known := slices.IndexFunc(files, func(other File) bool { return other.Path == c.file })
	if known >= 0 {
		f = files[known]
	}
	f.Readers = []string{c.reader}
	return f
}

func (t *Task) towardsRecord(ctx context.Context, c change, files []File, hint string) ([]candidate, error) {
	return t.reversals(ctx, c.among(files), c.old, hint, func(next string) error { return t.mayGoBack(ctx, c.reader, c.file, next) })
}

func (t *Task) towardsRendering(ctx context.Context, f File, hint string) ([]candidate, error) {
	contents, err := t.render(ctx, f)
	if err != nil {
		return nil, err
	}
	f.Want = contents[0].Data
	return t.reversals(ctx, f, edits.Mask(string(f.Want)), hint, func(next string) error { return t.keepsSettings(ctx, f, next) })
}

// prescribeSettings gives a file that cannot be read as it is the remedy from its record. Any content
// that can be read is better, so this needs no trial, which other damage could make fail.
func (t *Task) prescribeSettings(ctx context.Context, found *finding, f File) {
	changes := slices.DeleteFunc(t.changesOf(ctx, f.Readers...), func(c change) bool { return c.file != f.Path })
	changes = t.blame(ctx, found, changes)
	if len(changes) == 0 {
		return
	}
	if f.Remedy == nodeinfo.Balance { // a plan must choose between the two remedies
		_, err := t.towardsRecord(ctx, changes[0], []File{f}, "")
		if err != nil {
			return
		}
	}
	found.with(nodeinfo.Revert, func(ctx context.Context) error {
		list, err := t.towardsRecord(ctx, changes[0], []File{f}, "")
		if err != nil {
			return err
		}
		return t.settleOn(ctx, list[0])
	})
}

// rewriteSettings renders a file that cannot be read, as far as that loses nothing.
func (t *Task) rewriteSettings(ctx context.Context, f File) error {
	list, err := t.towardsRendering(ctx, f, "")
	if err != nil {
		return err
	}
	return t.settleOn(ctx, list[0])
}

// prescribeChanges gives a unit or component that does not work the remedies for the files of these readers.
func (t *Task) prescribeChanges(ctx context.Context, f *finding, files []File, readers ...string) {
	hint := strings.Join(f.Evidence, "\n")
	changes := t.changesOf(ctx, readers...)
	revertible := t.blame(ctx, f, changes)
	if len(revertible) > 0 {
		f.with(nodeinfo.Revert, (&reversal{Task: t, failing: f.Thing, changes: revertible, files: files, log: hint}).run)
	}
	if len(changes) > 0 {
		f.orElse("correct those lines, and repair again")
	}
	if readRecord(ctx, t.Host, f.Thing).Files != nil { // what has worked is better known than hactl's rendering
		return
	}
	own := slices.DeleteFunc(slices.Clone(files), func(file File) bool {
		return file.Remedy != nodeinfo.Write || !file.isSetting() || !slices.Contains(file.Readers, f.Thing) || !t.exists(ctx, file.Path)
	})
	if len(changes) == 0 {
		f.Evidence = append(t.linesNamedIn(ctx, f.Thing, hint), f.Evidence...)
	}
	if len(own) > 0 {
		f.with(nodeinfo.Write, func(ctx context.Context) error {
			r := &reversal{Task: t, failing: f.Thing}
			for _, file := range own {
				file.Readers = []string{f.Thing}
				list, err := t.towardsRendering(ctx, file, hint)
				if r.tryEach(ctx, list, err) {
					return context.Cause(ctx)
				}
			}
			return r.failure
		})
	}
}

// linesNamedIn returns the lines of a reader's files with a flag or a value that its log quotes.
func (t *inspector) linesNamedIn(ctx context.Context, reader, log string) (evidence []string) {
	for _, file := range t.settingsOf(ctx, reader) {
		for i, line := range strings.Split(edits.Mask(t.text(ctx, file)), "\n") {
			parts := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t=\"',{}", r) })
			named := slices.ContainsFunc(parts, func(part string) bool {
				part = strings.TrimSuffix(strings.TrimPrefix(part, "-"), ":")
				distinct := len(part) > 4 && (part[0] == '-' || part[0] == '/') && strings.Contains(log, part)
				return distinct || len(part) > 2 && strings.Contains(strings.ReplaceAll(log, `\`, ""), `"`+part+`"`)
			})
			if named && len(evidence) < mostShownEdits {
				evidence = append(evidence, fmt.Sprintf("its log names line %d of %s: %s", i+1, file, edits.Quote(line)))
			}
		}
	}
	return evidence
}
