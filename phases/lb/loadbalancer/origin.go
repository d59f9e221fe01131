package loadbalancer

import (
	"context"
	"errors"
	"io/fs"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/lbfiles"
)

// currentFile is the program's file as it is now.
type currentFile struct {
	data   []byte
	exists bool
	origin lbfiles.Origin
	stock  bool // as its package brought it
}

// readFile reads the file.
func (t *Task) readFile(ctx context.Context) (currentFile, error) {
	data, err := t.Host.ReadFile(ctx, t.Program.File())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return currentFile{}, nil
	case err != nil:
		return currentFile{}, err
	}
	f := currentFile{data: data, exists: true, origin: lbfiles.OriginOf(data)}
	if f.origin == lbfiles.Foreign {
		file := linux.ConfigFile{Program: string(t.Program), Path: t.Program.File(), Data: data}
		f.stock = linux.IsAsShipped(ctx, t.Host, file)
	}
	return f, nil
}

// mustKeep says whether the file may be missed.
func (f currentFile) mustKeep() bool { return f.exists && f.origin != lbfiles.Own && !f.stock }

// replaceable returns the file if it may be replaced, else a fault.
func (t *Task) replaceable(ctx context.Context) (currentFile, error) {
	f, err := t.readFile(ctx)
	if err != nil || !f.mustKeep() || t.Force || string(f.data) == string(t.Config) {
		return f, err
	}
	what := t.Program.File() + " was not written by hactl"
	if f.origin == lbfiles.Edited {
		what = t.Program.File() + " was changed by hand since hactl wrote it"
	}
	fixes := []faults.Action{
		faults.Here.Run("see what would take its place", "hactl lb render "+string(t.Program)).Then("with the same flags"),
		faults.Say("to replace it, with a copy kept beside it: --force"),
	}
	if t.OfNode {
		fixes = []faults.Action{faults.Here.Run("if nothing needs it, move it away, and run the same command again",
			"mv "+t.Program.File()+" "+t.Program.File()+".old")}
	}
	return f, faults.CodeUnsafe.Fault(what, nil).With(fixes...)
}

// Outdated reports whether a program's file is as an earlier hactl wrote it, and should be replaced.
func Outdated(ctx context.Context, files host.Files, p Program) bool {
	data, err := files.ReadFile(ctx, p.File())
	return err == nil && lbfiles.Outdated(data)
}
