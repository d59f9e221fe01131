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
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Import is the task of `certs import`.
type Import struct {
	Host host.Files
	// From is an archive or a directory.
	From string
	Key  sealed.Key
	// Dir is the certificates directory of this node.
	Dir string
	// Layout says which files must exist. If it is nil, the archive or else
	// the files determine it.
	Layout *Layout
	// Leaves are the certificates that this node makes for itself.
	Leaves []keypair.Leaf
	// ExternalCA accepts CAs without keys. If the writer of an archive is proven,
	// what the archive says of its CAs is accepted, too.
	ExternalCA bool
	// Pins are the accepted hashes of the cluster's CA; empty means any.
	Pins []string
	// Allow lists directories outside Dir to which files may be written.
	Allow []string
	// Etcd accepts the credentials of an etcd cluster and nothing else. If it
	// is false, they are refused.
	Etcd bool
	Now  func() time.Time

	// Bundle is what was read. Phase verify sets it.
	Bundle *Bundle
	// Installed lists the files that phase install wrote, or would write.
	Installed []string
	// Archive says that From is an archive.
	Archive bool
	// Unproven says that nothing in the archive shows who wrote it: it was
	// opened with an identity, and anyone can encrypt for a public key. A
	// passphrase is proof, and so is the private key of the cluster's CA.
	Unproven bool
}

// ImportPhases lists the phases of `certs import`.
func ImportPhases() []workflow.Phase[Import] {
	return []workflow.Phase[Import]{
		{
			Name: "verify", Title: "verify that all files are present, and no others",
			Apply: func(ctx context.Context, t *Import) error { return t.verify(ctx) },
		},
		InstallPhase(),
	}
}

// InstallPhase writes the files of Bundle. It uses no other field but Host.
func InstallPhase() workflow.Phase[Import] {
	return workflow.Phase[Import]{
		Name: "install", Title: "install the certificates",
		Observe: func(ctx context.Context, t *Import) (workflow.State, error) {
			missing, err := t.missing(ctx)
			if err != nil || len(missing) > 0 {
				return workflow.Missing, err
			}
			return workflow.Done, nil
		},
		Apply: func(ctx context.Context, t *Import) error { return t.install(ctx) },
	}
}

func (t *Import) verify(ctx context.Context) error {
	b, err := t.open(ctx)
	if err != nil {
		return err
	}
	if err := t.checkKind(b.Layout); err != nil {
		return err
	}
	if t.Layout != nil {
		b.Layout = *t.Layout
	}
	j := Judge{
		Layout: b.Layout, Leaves: t.Leaves, Travel: true, ExternalCA: t.ExternalCA || t.Archive && b.ExternalCA,
		Pins: t.Pins, Now: t.Now(),
	}
	if !t.Archive {
		j.Dir = t.From
	}
	findings := j.Files(b.Files)
	b.ExternalCA = slices.ContainsFunc(findings, func(f Finding) bool { return f.State == Elsewhere })
	if bad := findings.Problems(); len(bad) > 0 {
		what := fmt.Sprintf("%s cannot be used: %s", t.From, count(len(bad), "thing is wrong", "things are wrong"))
		return faults.CodeUnsafe.Fault(what, bad).With(bad.actions()...)
	}
	if t.Unproven && !t.ExternalCA {
		return t.stranger(b)
	}
	b.Files, _ = b.Layout.unfold(b.Files) // many guides copy them into one folder
	if err := checkPlaces(b.Layout, b.Files, t.Allow); err != nil {
		return err
	}
	t.Bundle = b
	return nil
}

// stranger returns the fault of an archive that anyone could have written. The
// cluster's CA certificate is public, so that its hash proves nothing.
func (t *Import) stranger(b *Bundle) error {
	why := "its key is not in the archive, the CA's certificate is public, and anyone can encrypt for a public key; the other files would be trusted, too:"
	for _, h := range b.Hashes() {
		why += "\n" + h.String()
	}
	return refuse(faults.CodeUnsafe, t.From+" does not show that a control plane of the cluster wrote it", errors.New(why),
		"if the cluster has an external CA, compare these hashes with the output of sha256sum on the exporting node, then: --external-ca",
		"or export with a passphrase instead of a recipient: hactl certs export",
		"or export on a control plane that has the CA's key: hactl certs export --recipient …")
}

// checkKind refuses files that another command imports.
func (t *Import) checkKind(l Layout) error {
	what, command := "the certificates that control planes share", "hactl certs import "
	switch {
	case t.Etcd == (l.purpose != ""):
		return nil
	case !t.Etcd:
		what, command = "credentials of an etcd cluster", "hactl etcd credentials import "
	}
	return refuse(faults.CodeUsage, t.From+" holds "+what, nil, "import it with: "+command+t.From)
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// open reads the archive or the directory.
func (t *Import) open(ctx context.Context) (*Bundle, error) {
	info, err := t.Host.Stat(ctx, t.From)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, refuse(faults.CodeUsage, t.From+" does not exist", nil, "name the archive or the directory with the certificates")
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", t.From, err)
	case info.Mode.IsDir() && path.Clean(t.From) == path.Clean(t.Dir):
		return nil, refuse(faults.CodeUsage, t.From+" is the certificates directory of this node", nil,
			"to check files that were copied there: hactl certs verify "+t.From)
	case info.Mode.IsDir():
		files, err := Read(ctx, t.Host, t.From)
		b := &Bundle{Layout: Guess(files, t.Dir), Files: files}
		if t.Etcd {
			b.Layout = EtcdLayout(t.Dir, guessPurpose(files))
		}
		return b, err
	}
	t.Archive = true
	b, err := t.openArchive(ctx, info)
	if err != nil {
		return nil, sealed.Explain(t.From, err, "copy the archive again, or repeat the export: "+t.export())
	}
	return b, nil
}

func (t *Import) openArchive(ctx context.Context, info host.Info) (*Bundle, error) {
	if info.Size > maxSealed || !info.Mode.IsRegular() {
		return nil, fmt.Errorf("%w: it has %d bytes", sealed.ErrDamaged, info.Size)
	}
	data, err := t.Host.ReadFile(ctx, t.From)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", t.From, err)
	}
	key, asked := t.Key, false
	if key.Passphrase != nil {
		key.Passphrase = func() (config.Secret, error) { asked = true; return t.Key.Passphrase() }
	}
	plain, err := unseal(key, data)
	if err != nil {
		return nil, err
	}
	b, err := decode(plain)
	if err != nil {
		return nil, err
	}
	// All credentials of an etcd cluster are signed by its CA.
	t.Unproven = !asked && !t.Etcd && !b.Files.has(b.Layout.at("ca.key"))
	return b, b.move(t.Dir)
}

// move changes the bundle to fit a node with another certificates directory.
func (b *Bundle) move(dir string) error {
	if b.Layout.purpose != "" {
		b.Layout = EtcdLayout(dir, b.Layout.purpose)
		return nil
	}
	c := &config.Cluster{CertificatesDir: path.Clean(dir)}
	if e := b.Layout.external(); e != nil {
		for _, file := range []*string{&e.CAFile, &e.CertFile, &e.KeyFile} {
			if name := b.Layout.Name(*file); *file != "" && !strings.HasPrefix(name, outside+"/") {
				*file = path.Join(dir, name)
			}
		}
		c.Etcd.External = e
	}
	before := b.Layout.Names()
	b.Layout = NewLayout(c)
	if !slices.Equal(before, b.Layout.Names()) {
		return fmt.Errorf("%w: its files cannot be placed below %s", sealed.ErrDamaged, dir)
	}
	return nil
}

// export returns the command that writes what this import accepts.
func (t *Import) export() string {
	if t.Etcd {
		return Layout{purpose: ForClient}.export()
	}
	return Layout{}.export()
}

// missing lists the names of files that are not installed. A file with different
// content is refused.
func (t *Import) missing(ctx context.Context) ([]string, error) {
	var missing, foreign []string
	for _, name := range t.Bundle.Files.names() {
		file := t.Bundle.Layout.Path(name)
		info, err := t.Host.Stat(ctx, file)
		if errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, name)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("inspect %s: %w", file, err)
		}
		var there []byte
		if info.Mode.IsRegular() && info.Size <= maxFile {
			if there, err = t.Host.ReadFile(ctx, file); err != nil {
				return nil, fmt.Errorf("read %s: %w", file, err)
			}
		}
		switch {
		case !bytes.Equal(textfile.Decode(there), textfile.Decode(t.Bundle.Files[name].Data)):
			foreign = append(foreign, file)
		case info.Mode.Perm()&^keypair.WidestMode(name) != 0:
			missing = append(missing, name) // the same content with excessive permissions
		}
	}
	if len(foreign) == 0 {
		return missing, nil
	}
	const move = "move them away, and run the same command again"
	fixes := []faults.Action{faults.Say(move)}
	if !t.Etcd {
		fixes = []faults.Action{
			faults.Here.Run("if they are left over from another cluster", "hactl reset"), faults.Say("or " + move),
		}
	}
	return nil, faults.CodeUnsafe.Fault("files on this node are not those of the cluster: "+strings.Join(foreign, ", "),
		errors.New("they differ from what is to be imported, and hactl does not overwrite files")).With(fixes...)
}

// install writes all missing files. If one cannot be written, it removes those
// that it wrote before, because an incomplete set would be noticed only later.
func (t *Import) install(ctx context.Context) error {
	missing, err := t.missing(ctx)
	if err != nil {
		return err
	}
	t.Installed = nil
	var created []string
	for _, name := range missing {
		file := t.Bundle.Layout.Path(name)
		_, err := t.Host.Stat(ctx, file)
		fresh := errors.Is(err, fs.ErrNotExist)
		if err := t.Host.WriteFile(ctx, file, t.Bundle.Files[name].Data, modeOf(name)); err != nil {
			return errors.Join(fmt.Errorf("write %s: %w", file, err), t.rollBack(ctx, created))
		}
		if fresh {
			created = append(created, file)
		}
		t.Installed = append(t.Installed, file)
	}
	return nil
}

// rollBack removes files, even if the run was interrupted.
func (t *Import) rollBack(ctx context.Context, files []string) error {
	t.Installed = nil
	ctx = context.WithoutCancel(ctx)
	var errs []error
	for _, file := range files {
		if err := t.Host.Remove(ctx, file); err != nil {
			errs = append(errs, fmt.Errorf("could not roll back %s: %w", file, err))
		}
	}
	return errors.Join(errs...)
}

// ImportedFile is one file of this node; State is "installed" or "unchanged".
type ImportedFile struct {
	Path  string `json:"path"`
	State string `json:"state"`
}

// Files lists all files of the import and what became of each.
func (t *Import) Files() []ImportedFile {
	list := []ImportedFile{}
	for _, file := range t.Bundle.Paths() {
		state := "unchanged"
		if slices.Contains(t.Installed, file) {
			state = "installed"
		}
		list = append(list, ImportedFile{file, state})
	}
	return list
}
