package loadbalancer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// ConfigPhase puts the file in place, once the program itself has accepted
// it. Until VerifyPhase has ended well, a failure brings the old file back.
func ConfigPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:    "config",
		Title:   "test and replace the configuration file",
		Writes:  []string{"the program's configuration file, and a copy of the old one"},
		Observe: observeConfig,
		Apply:   applyConfig,
		Undo:    rollBack,
	}
}

func observeConfig(ctx context.Context, t *Task) (workflow.State, error) {
	f, err := t.replaceable(ctx)
	return workflow.DoneIf(bytes.Equal(f.data, t.Config), err)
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
	earlier, err := t.pending(ctx)
	if err != nil {
		return err
	}
	if hasWayBack := earlier != nil && !earlier.damaged; hasWayBack && !f.mustKeep() {
		return nil // what an earlier run put there was never verified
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
			workflow.Warn(ctx, "the previous file is kept as "+p.Old)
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
	return faults.CodeFailed.Fault(string(t.Program)+" does not accept the configuration that was made for it",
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
	return "", faults.CodeFailed.Fault("there are already 100 copies of "+t.Program.File(), nil,
		"remove the ones you do not need: "+t.Program.File()+".before-hactl*")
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
