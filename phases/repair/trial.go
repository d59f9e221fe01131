package repair

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/repair/internal/edits"
	"github.com/hactl/hactl/phases/shared/kubeletconf"
)

// trialFile exists while a file has a content that has yet to prove itself.
const trialFile = RecordDir + "/trial"

// trialMark lets the next repair undo a trial that was killed.
type trialMark struct {
	File    string `json:"file"`
	Reader  string `json:"reader"`
	Failing string `json:"failing"`
	// Kept has the file as it was, "" if there was none. SHA256 is that of the content on trial.
	Kept   string `json:"kept"`
	SHA256 string `json:"sha256"`
}

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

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
		taken := strings.Join(editsOf(edits.Mask(c.text), edits.Mask(was)), "; ")
		phases.Warn(ctx, fmt.Sprintf("took back a change of %s: %s", c.Path, taken))
		phases.Warn(ctx, "the changed file is kept as "+kept)
	}
}

// trial keeps a content only if the failing unit or component then does its job.
func (t *Task) trial(ctx context.Context, failing string, c candidate) error {
	was := t.text(ctx, c.Path)
	kept, err := t.keep(ctx, c.Path)
	if err != nil {
		return err
	}
	mark := trialMark{File: c.Path, Reader: c.Readers[0], Failing: failing, Kept: kept, SHA256: digest(c.text)}
	data, _ := json.Marshal(mark) // it has only strings
	err = t.Host.WriteFile(ctx, trialFile, data, 0o600)
	if err == nil {
		err = t.put(ctx, c)
	}
	if err == nil {
		err = t.restartAndProve(ctx, mark)
	}
	if err != nil {
		return errors.Join(err, t.undoTrial(context.WithoutCancel(ctx), mark))
	}
	announce(ctx, c, was, kept)
	return t.Host.Remove(ctx, trialFile)
}

func (t *Task) restartAndProve(ctx context.Context, m trialMark) (err error) {
	reader, failing := m.Reader, m.Failing
	if isService(reader) {
		err = t.restartService(ctx, reader)
	}
	switch {
	case err != nil:
	case m.File == manifest(failing): // writing its manifest has replaced it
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

// undoTrial leaves a file alone that someone has changed since.
func (t *Task) undoTrial(ctx context.Context, m trialMark) error {
	if digest(t.text(ctx, m.File)) == m.SHA256 && (m.Kept == "" || t.exists(ctx, m.Kept)) {
		f := File{Path: m.File, Mode: 0o600, Readers: []string{m.Reader}}
		if m.File == manifest(m.Reader) {
			f.Form = Manifest
		}
		err := t.put(ctx, candidate{f, t.text(ctx, m.Kept)})
		if err != nil {
			return err
		}
		if isService(m.Reader) {
			_ = t.restartService(ctx, m.Reader) // the next examination has its state
		}
	}
	return t.Host.Remove(ctx, trialFile)
}

// endKilledTrial keeps its content if that has helped, and otherwise undoes it.
func (t *Task) endKilledTrial(ctx context.Context) error {
	var m trialMark
	if json.Unmarshal([]byte(t.text(ctx, trialFile)), &m) != nil {
		return nil
	}
	if t.doesItsJob(ctx, m.Failing) == nil {
		return t.Host.Remove(ctx, trialFile)
	}
	return t.undoTrial(ctx, m)
}
