// Package certs has the use cases of hactl certs and hactl kubeconfig, except
// hactl certs auto.
package certs

import (
	"cmp"
	"context"
	"io"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/certarchive"
)

// ExportInput is what Export needs from its caller.
type ExportInput struct {
	Node
	// File is the archive to write. If it is "", Directory is written.
	File, Directory string
	// Passphrase or else Recipients encrypt the archive.
	Passphrase config.Secret
	Recipients []string
	// Extra takes the files along that the settings of the control plane
	// name.
	Extra bool
}

// Export writes the certificates that a control plane that joins may
// have, as an encrypted archive or as a directory. It changes nothing else.
func Export(ctx context.Context, a *app.App, in ExportInput, notify func(workflow.Event)) (*ExportResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	n, err := completeNode(ctx, m, in.Node)
	if err != nil {
		return nil, err
	}
	cluster := n.cluster
	if cluster == nil {
		// No API server was made here yet: the files show what there is.
		files, err := certarchive.Read(ctx, m.Host, n.dir)
		if err != nil {
			return nil, err
		}
		cluster = certarchive.GuessCluster(files, n.dir)
	}
	t := &certarchive.Export{Host: m.Host, Cluster: cluster, To: cmp.Or(in.File, in.Directory), Extra: in.Extra, Now: m.Now}
	if in.File != "" {
		t.Lock = &sealed.Lock{Passphrase: in.Passphrase, Recipients: in.Recipients}
	}
	if err := workflow.Run(ctx, certarchive.ExportPhases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	r := &ExportResult{File: in.File, Directory: in.Directory, ExternalCA: t.Bundle.ExternalCA, AlsoNeeded: t.Needed, Files: []string{}, etcd: etcdWord(t.Bundle.Layout)}
	r.Files = append(r.Files, t.Bundle.Names()...)
	r.Extra = t.Bundle.Extras()
	if r.ExternalCA && len(in.Recipients) > 0 {
		r.Hashes = t.Bundle.Hashes()
	}
	return r, nil
}

func etcdWord(l certarchive.Layout) string {
	if l.External {
		return "external"
	}
	return "stacked"
}

// ExportResult is what was written.
type ExportResult struct {
	File      string `json:"file,omitempty"`
	Directory string `json:"directory,omitempty"`
	// Files are below the certificates directory, those below "outside" are
	// from the root.
	Files []string `json:"files"`
	// Extra are the paths of other files that were taken along.
	Extra []string `json:"extraFiles,omitempty"`
	// ExternalCA says that the key of a CA is not among them.
	ExternalCA bool `json:"externalCA"`
	// Hashes are to be compared on import where nothing else proves who wrote
	// the archive.
	Hashes []certarchive.Hash `json:"hashes,omitempty"`
	// AlsoNeeded are files that the settings of the control plane name and
	// that were not taken along.
	AlsoNeeded []string `json:"alsoNeeded,omitempty"`

	etcd string
}

// Text writes the result for people.
func (r *ExportResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	how := "encrypted"
	if r.Directory != "" {
		how = "in the clear"
	}
	p.Line("%s holds, %s, what a control plane needs to join (etcd is %s):", cmp.Or(r.File, r.Directory), how, r.etcd)
	for _, f := range append(r.Files, r.Extra...) {
		p.Line("  %s", f)
	}
	if r.ExternalCA {
		p.Line("")
		p.Line("The key of a CA is not on this node, so the CA is run elsewhere: bring the other node its own certificates from there.")
	}
	if len(r.Hashes) > 0 {
		p.Line("")
		p.Line("Anyone can encrypt for a public key, so compare the hashes that the import shows with these:")
		lines(p, r.Hashes)
	}
	if len(r.AlsoNeeded) > 0 {
		p.Line("")
		p.Line("Also needed on the new node, because the settings of the control plane name them (or: --include-extra-files):")
		for _, f := range r.AlsoNeeded {
			p.Line("  %s", f)
		}
	}
	p.Line("")
	if r.Directory != "" {
		p.Line("These files give full control of the cluster: copy them to the other node over ssh, then remove them here and there.")
	}
	p.Line("On the other node:")
	p.Line("  hactl certs import %s", cmp.Or(r.File, r.Directory))
	p.Line("  hactl join … --control-plane")
	return p.Err
}

// lines writes hashes, one a line.
func lines(p *report.Printer, list []certarchive.Hash) {
	for _, h := range list {
		p.Line("  %s", h)
	}
}

// ImportInput is what Import needs from its caller.
type ImportInput struct {
	Node
	// From is an archive or a directory.
	From string
	// Passphrase is asked for it if the archive has one; nil means that there
	// is none. Identities are the contents of age key files.
	Passphrase func() (config.Secret, error)
	Identities []config.Secret
	// Allow lists the directories outside the certificates directory that
	// files may be written to.
	Allow  []string
	DryRun bool
}

// Import verifies certificates from another control-plane node and
// installs them on this one: all of them or none.
func Import(ctx context.Context, a *app.App, in ImportInput, notify func(workflow.Event)) (*ImportResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl certs import")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	n, err := completeNode(ctx, m, in.Node)
	if err != nil {
		return nil, err
	}
	t := &certarchive.Import{
		Host: m.Host, From: in.From, Key: sealed.Key{Passphrase: in.Passphrase, Identities: in.Identities},
		Dir: n.dir, Layout: n.layout(), Leaves: n.leaves, ExternalCA: in.ExternalCA, Pins: in.Pins, Allow: in.Allow, Now: m.Now,
	}
	if err := workflow.Run(ctx, certarchive.ImportPhases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	r := &ImportResult{
		From: in.From, ExternalCA: t.Bundle.ExternalCA, DryRun: in.DryRun,
		Files: t.Files(), etcd: etcdWord(t.Bundle.Layout),
	}
	if t.Unproven {
		r.Hashes = t.Bundle.Hashes()
	}
	return r, nil
}

// ImportResult is what was installed.
type ImportResult struct {
	From  string                     `json:"from"`
	Files []certarchive.ImportedFile `json:"files"`
	// ExternalCA says that the key of a CA was not among them.
	ExternalCA bool `json:"externalCA"`
	// Hashes are those of an archive that does not prove who wrote it.
	Hashes []certarchive.Hash `json:"hashes,omitempty"`
	// DryRun says that nothing was written: "installed" is what would be.
	DryRun bool `json:"dryRun"`

	etcd string
}

// Text writes the result for people.
func (r *ImportResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	switch {
	case r.DryRun:
		p.Line("Everything that a control plane with %s etcd needs is in %s. Nothing was written; it would be:", r.etcd, r.From)
	default:
		p.Line("This node has what a control plane with %s etcd needs to join:", r.etcd)
	}
	for _, f := range r.Files {
		p.Line("  %-10s %s", f.State, f.Path)
	}
	if r.ExternalCA {
		p.Line("")
		p.Line("The key of a CA is kept elsewhere: bring this node its own certificates from there.")
	}
	if len(r.Hashes) > 0 {
		p.Line("")
		p.Line("Nothing proves who wrote this archive. Compare these hashes with those that the export printed:")
		lines(p, r.Hashes)
	}
	p.Line("")
	p.Line("Next: hactl join … --control-plane (without --certificate-key)")
	return p.Err
}
