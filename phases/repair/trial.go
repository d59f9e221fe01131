package repair

import (
	"context"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/machine/replace"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/repair/internal/edits"
)

// put gives a file a content, or removes it.
func (t *Task) put(ctx context.Context, c candidate) error {
	err := t.markOutdated(ctx, c.Readers...)
	switch {
	case err != nil:
	case c.text == "":
		err = t.moveAside(ctx, c.Path)
	default:
		err = t.write(ctx, c.File, host.Content{Path: c.Path, Data: []byte(c.text)}, c.Mode)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", c.Path, err)
	}
	t.Kubelet = kubeletconf.Read(ctx, t.Host)
	return t.afterWrite(ctx, c.Path)
}

// settleOn puts a content in place without a trial.
func (t *Task) settleOn(ctx context.Context, c candidate) error {
	was := t.text(ctx, c.Path)
	kept, err := t.keep(ctx, c.Path)
	if err == nil {
		err = t.put(ctx, c)
	}
	if err == nil {
		announce(ctx, c, was, kept)
	}
	return err
}

// announce says which lines someone may want to write again, correctly.
func announce(ctx context.Context, c candidate, was, kept string) {
	if !strings.HasPrefix(c.text, was) {
		taken := strings.Join(editsOf(edits.Mask(c.text), edits.Mask(was), ""), "; ")
		workflow.Warn(ctx, fmt.Sprintf("took back a change of %s: %s", c.Path, taken))
		workflow.Warn(ctx, "the changed file is kept as "+kept)
	}
}

// trialError is a trial that has failed, with what the unit or component has said before its files came back.
type trialError struct {
	error
	log string
}

func (e *trialError) Unwrap() error { return e.error }

// lastWords returns the end of the log of a unit, or of a component's latest container.
func (t *inspector) lastWords(ctx context.Context, reader string) string {
	if isService(reader) {
		return strings.Join(crashlog.Journal(ctx, t.Host, reader), "\n")
	}
	list, _ := t.containers(ctx, reader)
	if len(list) == 0 {
		return ""
	}
	return strings.Join(crashlog.LastWords(ctx, t.Runtime, list[0]), "\n")
}

// trial keeps the contents of files with one reader only if the failing unit or component then does its job.
func (t *Task) trial(ctx context.Context, failing string, list ...candidate) error {
	reader := list[0].Readers[0]
	change := replace.Change{Op: state.Repair, Readers: []string{reader, failing}}
	byPath, was, kept := map[string]File{}, map[string]string{}, map[string]string{}
	for _, c := range list {
		var err error
		if kept[c.Path], err = t.keep(ctx, c.Path); err != nil {
			return err
		}
		byPath[c.Path], was[c.Path] = c.File, t.text(ctx, c.Path)
		change.Files = append(change.Files, c.content())
	}
	putAll := func(ctx context.Context, files []host.Content) error {
		for _, f := range files {
			if err := t.put(ctx, candidate{byPath[f.Path], string(f.Data)}); err != nil {
				return err
			}
		}
		return nil
	}
	change.Use = func(_ context.Context, files []host.Content) error {
		if err := putAll(ctx, files); err != nil {
			return err
		}
		err := t.restartAndProve(ctx, reader, failing, files[len(files)-1].Path)
		if err != nil {
			return &trialError{err, t.lastWords(ctx, failing)}
		}
		if t.proof == nil {
			return nil
		}
		if err := t.proof(ctx); err != nil {
			return &trialError{err, causeOf(err)}
		}
		return nil
	}
	change.UseAgain = func(ctx context.Context, files []host.Content) error {
		err := putAll(ctx, files)
		if err == nil && isService(reader) {
			_ = t.restartService(ctx, reader) // the next examination has its state
		}
		return err
	}
	// Even Ctrl-C leaves no guess in place.
	if err := replace.Run(context.WithoutCancel(ctx), t.Host, change); err != nil {
		return err
	}
	for _, c := range list {
		announce(ctx, c, was[c.Path], kept[c.Path])
	}
	return nil
}

func (c candidate) content() host.Content {
	if c.text == "" {
		return host.Content{Path: c.Path}
	}
	return host.Content{Path: c.Path, Data: []byte(c.text)}
}

func (t *Task) restartAndProve(ctx context.Context, reader, failing, file string) (err error) {
	if isService(reader) {
		err = t.restartService(ctx, reader)
	}
	switch {
	case err != nil:
	case file == manifest(failing): // writing its manifest has replaced it
		err = t.awaitComponent(ctx, failing)
	case !isService(failing):
		err = t.restartComponent(ctx, failing)
	case failing != reader:
		err = t.restartService(ctx, failing)
	}
	if err != nil {
		return err
	}
	works := func(ctx context.Context) error { return t.doesItsJob(ctx, failing) }
	return wait.For(ctx, wait.Outage, wait.Succeeds(failing+" does its job", works, nil))
}
