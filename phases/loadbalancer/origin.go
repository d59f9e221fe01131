package loadbalancer

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/templates/loadbalancer"
)

// currentFile is the program's file as it is now.
type currentFile struct {
	data   []byte
	exists bool
	origin loadbalancer.Origin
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
	f := currentFile{data: data, exists: true, origin: loadbalancer.OriginOf(data)}
	if f.origin == loadbalancer.Foreign {
		f.stock = t.stock(ctx, data)
	}
	return f, nil
}

// mustKeep says whether the file may be missed.
func (f currentFile) mustKeep() bool { return f.exists && f.origin != loadbalancer.Own && !f.stock }

// replaceable returns the file if it may be replaced, else a fault.
func (t *Task) replaceable(ctx context.Context) (currentFile, error) {
	f, err := t.readFile(ctx)
	if err != nil || !f.mustKeep() || t.Force || string(f.data) == string(t.Config) {
		return f, err
	}
	what := t.Program.File() + " was not written by hactl"
	if f.origin == loadbalancer.Edited {
		what = t.Program.File() + " was changed by hand since hactl wrote it"
	}
	fixes := []nodeinfo.Action{
		nodeinfo.Here.Run("see what would take its place", "hactl lb render "+string(t.Program)).Then("with the same flags"),
		nodeinfo.Say("to replace it, with a copy kept beside it: --force"),
	}
	if t.OfNode {
		fixes = []nodeinfo.Action{nodeinfo.Here.Run("if nothing needs it, move it away, and run the same command again",
			"mv "+t.Program.File()+" "+t.Program.File()+".old")}
	}
	return f, phases.CodeUnsafe.Fault(what, nil).With(fixes...)
}

// stock says whether the file is as its package brought it. Packages of
// Debian know the MD5 of their configuration files; rpm lists the files
// that differ. Without either, the file counts as a user's.
func (t *Task) stock(ctx context.Context, data []byte) bool {
	file := t.Program.File()
	out, err := t.Host.Probe(ctx, "dpkg-query", "--show", "--showformat", "${Conffiles}\n", t.Program.details().owner)
	if err == nil {
		sum := fmt.Sprintf("%x", md5.Sum(data))
		for line := range strings.Lines(string(out)) {
			if f := strings.Fields(line); len(f) == 2 && f[0] == file && f[1] == sum {
				return true
			}
		}
		return false
	}
	if _, err := t.Host.Probe(ctx, "rpm", "--query", "--file", file); err != nil {
		return false
	}
	// rpm --verify exits with an error if any file of the package differs;
	// only this one counts.
	out, err = t.Host.Probe(ctx, "rpm", "--verify", "--nomtime", "--file", file)
	for line := range strings.Lines(string(out)) {
		if strings.HasSuffix(strings.TrimSpace(line), " "+file) {
			return false
		}
	}
	return err == nil || len(out) > 0
}

// Outdated reports whether a program's file is as an earlier hactl wrote it, and should be replaced.
func Outdated(ctx context.Context, files host.Files, p Program) bool {
	data, err := files.ReadFile(ctx, p.File())
	return err == nil && loadbalancer.Outdated(data)
}
