package loadbalancer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/shared/nodefiles"
)

// ConfigPhase puts the file in place, once the program itself has accepted
// it. Until VerifyPhase has ended well, a failure brings the old file back.
func ConfigPhase() phases.Phase[Task] {
	return phases.Phase[Task]{
		Name:    "config",
		Title:   "test and replace the configuration file",
		Writes:  []string{"the program's configuration file, and a copy of the old one"},
		Observe: observeConfig,
		Apply:   applyConfig,
		Undo:    rollBack,
	}
}

func observeConfig(ctx context.Context, t *Task) (phases.State, error) {
	f, err := t.replaceable(ctx)
	return phases.DoneIf(bytes.Equal(f.data, t.Config), err)
}

func applyConfig(ctx context.Context, t *Task) error {
	f, err := t.replaceable(ctx)
	if err != nil {
		return err
	}
	if err := t.testConfig(ctx); err != nil {
		return err
	}
	if err := t.backUp(ctx, f); err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, t.Program.File(), t.Config, perm)
}

// backUp keeps what is to be replaced, for rollBack and, if it is
// a user's, permanently.
func (t *Task) backUp(ctx context.Context, f currentFile) error {
	if p, err := t.pending(ctx); err != nil || p != nil && !f.mustKeep() {
		return err // what an earlier run put there was never verified
	}
	status, err := t.Host.Services().Status(ctx, t.Program.Unit())
	if err != nil {
		return err
	}
	p := pending{Active: status.Active}
	if f.exists {
		p.Old = t.Program.File() + ".hactl-old"
		if f.mustKeep() {
			if p.Old, err = t.copyName(ctx, f.data); err != nil {
				return err
			}
			phases.Warn(ctx, "the previous file is kept as "+p.Old)
		}
		if err := t.Host.WriteFile(ctx, p.Old, f.data, perm); err != nil {
			return err
		}
	}
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, t.pendingFile(), append(data, '\n'), 0o600)
}

// perm is that of the files: they hold no secret.
const perm fs.FileMode = 0o644

// testConfig lets the program judge the new file, beside the old one.
func (t *Task) testConfig(ctx context.Context) error {
	file := t.Program.File() + ".hactl-new"
	if err := t.Host.WriteFile(ctx, file, t.Config, perm); err != nil {
		return err
	}
	_, err := t.Host.Exec(ctx, t.testCommand(ctx, file)...)
	if removed := t.Host.Remove(context.WithoutCancel(ctx), file); err == nil {
		return removed
	}
	var exit *host.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	fixes := []string{"nothing was changed; see " + words(t.OfNode,
		"the flags that the lines above name: hactl lb install "+string(t.Program)+" --help", "loadBalancer in the document HighAvailability")}
	if t.Program == Nginx && strings.Contains(exit.Stderr, `unknown directive "stream"`) {
		fixes = append([]string{"nginx has no stream module:"}, t.Program.install()...)
	}
	return phases.CodeFailed.Fault(string(t.Program)+" does not accept the configuration that was made for it",
		errors.New(strings.TrimSpace(exit.Stderr)),
		fixes...)
}

// copyName is where a copy of a user's file goes: a name that is free, or
// one that has the same content already.
func (t *Task) copyName(ctx context.Context, data []byte) (string, error) {
	for i := range 100 {
		name := t.Program.File() + ".before-hactl"
		if i > 0 {
			name += fmt.Sprintf("-%d", i)
		}
		have, err := t.Host.ReadFile(ctx, name)
		if errors.Is(err, fs.ErrNotExist) || err == nil && bytes.Equal(have, data) {
			return name, nil
		}
		if err != nil {
			return "", err
		}
	}
	return "", phases.CodeFailed.Fault("there are already 100 copies of "+t.Program.File(), nil,
		"remove the ones you do not need: "+t.Program.File()+".before-hactl*")
}

// pending describes a replacement that is not verified yet. It
// is on the disk, so that also a later run can take the replacement back.
type pending struct {
	// Old is where the file before is kept, "" if there was none.
	Old string `json:"old"`
	// Active says that the program ran before.
	Active bool `json:"active"`
}

func (t *Task) pendingFile() string { return stateDir + "/" + string(t.Program) + ".pending" }

// stateDir is where hactl keeps what it must know after a reboot.
const stateDir = "/var/lib/hactl/lb"

// pending returns nil if nothing is.
func (t *Task) pending(ctx context.Context) (*pending, error) {
	data, err := nodefiles.ReadIfExists(ctx, t.Host, t.pendingFile())
	if err == nil && data == nil {
		return nil, nil
	}
	p := &pending{}
	if err == nil {
		err = json.Unmarshal(data, p)
	}
	if err != nil {
		return nil, fmt.Errorf("read what to roll back: %w", err)
	}
	return p, nil
}

// commit deletes the record of what would be rolled back.
func (t *Task) commit(ctx context.Context) error { return t.Host.Remove(ctx, t.pendingFile()) }

// rollBack brings the old file back, and the program to it. Without a
// replacement that is pending there is nothing to do, so it may run again.
func rollBack(ctx context.Context, t *Task) error {
	p, err := t.pending(ctx)
	if err != nil || p == nil {
		return err
	}
	edited, err := t.editedSince(ctx, p)
	if err != nil {
		return err
	}
	if edited {
		phases.Warn(ctx, t.Program.File()+" was edited meanwhile, and stays as it is")
		return t.commit(ctx)
	}
	if err := t.restore(ctx, p.Old); err != nil {
		return err
	}
	// What runs is now to be what is in the file.
	s := t.Host.Services()
	if p.Active {
		err = reloadOrStart(ctx, s, t.Program.Unit())
	} else if err = s.Stop(ctx, t.Program.Unit()); err != nil {
		var none *host.UnitError
		if errors.As(err, &none) {
			err = nil
		}
	}
	return errors.Join(err, t.Host.Remove(ctx, loadedFile(t.Program.Unit())), t.commit(ctx))
}

// editedSince reports whether the file has a content that is neither hactl's nor the one that a replacement has kept.
func (t *Task) editedSince(ctx context.Context, p *pending) (bool, error) {
	f, err := t.readFile(ctx)
	if err != nil || !f.mustKeep() || bytes.Equal(f.data, t.Config) {
		return false, err
	}
	if p.Old == "" {
		return true, nil
	}
	kept, err := nodefiles.ReadIfExists(ctx, t.Host, p.Old)
	return !bytes.Equal(f.data, kept), err
}

// restore puts the copy, "" for no file, in place.
func (t *Task) restore(ctx context.Context, old string) error {
	if old == "" {
		return t.Host.Remove(ctx, t.Program.File())
	}
	data, err := t.Host.ReadFile(ctx, old)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, t.Program.File(), data, perm)
}

// reloadOrStart makes a unit run with its configuration as it is now: without an
// interruption if it runs.
func reloadOrStart(ctx context.Context, s host.Services, unit string) error {
	status, err := s.Status(ctx, unit)
	switch {
	case err != nil:
		return err
	case status.Active:
		return s.ReloadUnit(ctx, unit)
	}
	return s.Restart(ctx, unit)
}
