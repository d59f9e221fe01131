package certarchive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Export is the task of `certs export`.
type Export struct {
	Host host.Files
	// Cluster determines the shared files, and its settings name extra files.
	Cluster *config.Cluster
	// Layout, if set, is used instead of Cluster's. From, if set, is read
	// instead of Host.
	Layout *Layout
	From   host.Files
	// To is the archive, or without a Lock the directory.
	To   string
	Lock *sealed.Lock
	// Extra includes the files that the settings name.
	Extra bool
	Now   func() time.Time

	// Bundle is what was read. Needed lists the files that the joining node
	// also needs. Phase verify sets both.
	Bundle *Bundle
	Needed []string

	sealed []byte // the archive, once it is encrypted
}

// ExportPhases lists the phases of `certs export`.
func ExportPhases() []workflow.Phase[Export] {
	return []workflow.Phase[Export]{
		{
			Name: "verify", Title: "read the shared certificates and verify that they belong together",
			Apply: func(ctx context.Context, t *Export) error { return t.verify(ctx) },
		},
		{
			Name: "write", Title: "write the archive or the directory",
			Skip: func(t *Export) string {
				if t.Bundle == nil {
					return "nothing was read"
				}
				return ""
			},
			Observe: func(ctx context.Context, t *Export) (workflow.State, error) { return t.written(ctx) },
			Apply:   func(ctx context.Context, t *Export) error { return t.write(ctx) },
		},
	}
}

// verify reads and judges all files, and sets Bundle and Needed.
func (t *Export) verify(ctx context.Context) error {
	b := &Bundle{Files: Files{}}
	if t.Layout != nil {
		b.Layout = *t.Layout
	} else {
		b.Layout = NewLayout(t.Cluster)
	}
	for _, name := range b.Layout.Names() {
		if err := t.read(ctx, b, name); err != nil {
			return err
		}
	}
	j := Judge{Layout: b.Layout, Dir: b.Layout.Dir, Travel: true, ExternalCA: true, Now: t.Now()}
	findings := j.Files(b.Files)
	b.ExternalCA = slices.ContainsFunc(findings, func(f Finding) bool { return f.State == Elsewhere })
	if bad := findings.Problems(); len(bad) > 0 {
		return &faults.Fault{
			What:  "the certificates of this node cannot be exported",
			Why:   bad,
			Fixes: faults.Words(b.Layout.exportFixes()...),
		}
	}
	t.Bundle = b
	if t.Layout != nil {
		return nil
	}
	if err := t.readKeyrings(ctx, b); err != nil {
		return err
	}
	extra, err := ExtraFiles(ctx, t.Host, t.Cluster)
	if err != nil || !t.Extra {
		t.Needed = extra
		return err
	}
	for _, file := range extra {
		if err := t.read(ctx, b, path.Join(outside, file)); err != nil {
			return err
		}
	}
	return nil
}

// exportFixes are the fixes for a node whose certificates cannot be exported.
func (l Layout) exportFixes() []string {
	if l.purpose != "" {
		return []string{"run this on a working etcd host"}
	}
	return []string{"run this on a working control-plane node", "or see what is wrong here: hactl certs verify"}
}

// read adds a file to the bundle if it exists.
func (t *Export) read(ctx context.Context, b *Bundle, name string) error {
	file := b.Layout.Path(name)
	from := t.From
	if from == nil {
		from = t.Host
	}
	info, err := from.Stat(ctx, file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	if err := readFile(ctx, from, file, name, info, b.Files); err != nil {
		return err
	}
	if why := b.Files[name].Unread; why != "" {
		return &faults.Fault{What: file + " " + why, Fixes: faults.Words("put the right file there, or leave it out and copy it manually")}
	}
	return nil
}

// written says whether the directory holds the bundle. Different files are
// refused, and so is any existing archive, whose content cannot be compared.
func (t *Export) written(ctx context.Context) (workflow.State, error) {
	info, err := t.Host.Stat(ctx, t.To)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return workflow.Missing, nil
	case err != nil:
		return workflow.Missing, fmt.Errorf("inspect %s: %w", t.To, err)
	case t.Lock != nil:
		return t.archived(ctx, info)
	case !info.Mode.IsDir():
		return workflow.Missing, t.occupied("is a file")
	}
	if err := private(host.CheckPrivate(t.To, info)); err != nil {
		return workflow.Missing, err
	}
	there, err := Read(ctx, t.Host, t.To)
	if err != nil {
		return workflow.Missing, err
	}
	for name, c := range there {
		if !t.Bundle.Files.has(name) || !bytes.Equal(t.Bundle.Files[name].Data, c.Data) {
			return workflow.Missing, t.occupied("already has " + name + ", which is not part of this export")
		}
	}
	return complete(t.Bundle.Files, there), nil
}

// complete says whether all files exist with the mode of secrets.
func complete(want, there Files) workflow.State {
	for name := range want {
		if c, ok := there[name]; !ok || c.Mode.Perm() != keyMode {
			return workflow.Missing
		}
	}
	return workflow.Done
}

const keyMode = 0o600

// archived is called before and after the archive is written.
func (t *Export) archived(ctx context.Context, info host.Info) (workflow.State, error) {
	if t.sealed != nil && info.Mode.IsRegular() && info.Size == int64(len(t.sealed)) {
		data, err := t.Host.ReadFile(ctx, t.To)
		if err != nil || bytes.Equal(data, t.sealed) {
			return workflow.Done, err
		}
	}
	return workflow.Missing, t.occupied("exists")
}

func (t *Export) occupied(why string) error {
	return refuse(faults.CodeUnsafe, t.To+" "+why+", and hactl does not overwrite files", nil, "remove it, or choose another path: --file or --directory")
}

func (t *Export) write(ctx context.Context) error {
	if t.Lock == nil {
		return t.writeDirectory(ctx)
	}
	plain, err := t.Bundle.Encode()
	if err != nil {
		return err
	}
	if t.sealed, err = seal(*t.Lock, plain); err != nil {
		return err
	}
	if err := t.Host.WriteFile(ctx, t.To, t.sealed, keyMode); err != nil {
		return fmt.Errorf("write %s: %w", t.To, err)
	}
	return nil
}

func (t *Export) writeDirectory(ctx context.Context) error {
	files := map[string][]byte{}
	for name, c := range t.Bundle.Files {
		files[name] = c.Data
	}
	return private(t.Host.WritePrivate(ctx, t.To, files))
}

// private returns the refusal of a directory that others can access, and any
// other error unchanged.
func private(err error) error {
	var bad *host.NotPrivateError
	if errors.As(err, &bad) {
		return refuse(faults.CodeUnsafe, bad.Error(), nil, bad.Fix()...)
	}
	return err
}

// Extras lists the paths on a node of the files that are not certificates.
func (b *Bundle) Extras() []string {
	var list []string
	for _, name := range b.Files.names() {
		if !b.Layout.contains(name) && strings.HasPrefix(name, outside+"/") {
			list = append(list, b.Layout.Path(name))
		}
	}
	return list
}

// MustBeNew returns a fault unless the target does not exist or is an empty
// directory that no other user can access.
func (t *Export) MustBeNew(ctx context.Context) error {
	info, err := t.Host.Stat(ctx, t.To)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode.IsDir() && len(info.Names) == 0:
		return private(host.CheckPrivate(t.To, info))
	}
	return refuse(faults.CodeUnsafe, t.To+" already exists", nil, "choose another path with --file or --directory, or remove that one")
}
