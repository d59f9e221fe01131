package kubeletunit

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/port/host"
)

const (
	// OwnProgram is the only kubelet that hactl replaces.
	OwnProgram = "/usr/local/bin/kubelet"
	// AdoptedFile sorts after the override.conf of systemctl edit.
	AdoptedFile = UnitFile + ".d/zz-hactl-program.conf"

	adoptedDropIn = `# Written by hactl node adopt-kubelet. Without this file, the package's kubelet starts.
[Service]
ExecStart=
ExecStart=%s
`
)

// Adopt copies the kubelet to OwnProgram, and has the unit start the copy with the same
// arguments from now on. The running kubelet and the package's files stay.
func Adopt(ctx context.Context, h host.Host) error {
	d, err := kubeletconf.ReadUnit(ctx, h)
	if err != nil {
		return err
	}
	packaged := Program(ctx, h)
	text := fmt.Appendf(nil, adoptedDropIn, strings.Replace(d.ExecStart(), packaged, OwnProgram, 1))
	d.DropIns[path.Base(AdoptedFile)] = text
	if c := d.Command(ctx, h); packaged == "" || !c.IsKubelet() || c[0] != OwnProgram {
		return faults.CodePreflight.Fault("no drop-in can make the kubelet's unit start "+OwnProgram, nil,
			"look for a missing unit, a wrapper or a later drop-in: systemctl cat kubelet")
	}
	if packaged == OwnProgram { // an interrupted run may have left only this
		return h.Services().Reload(ctx)
	}
	if err := copyProgram(ctx, h, packaged); err != nil {
		return fmt.Errorf("copy %s: %w", packaged, err)
	}
	if err := h.Mkdir(ctx, path.Dir(AdoptedFile), 0o755); err != nil {
		return err
	}
	if err := h.WriteFile(ctx, AdoptedFile, text, 0o644); err != nil {
		return err
	}
	return h.Services().Reload(ctx)
}

// copyProgram completes the copy before it removes anything: from may be a link to OwnProgram.
func copyProgram(ctx context.Context, files host.Files, from string) error {
	const staged = OwnProgram + ".new"
	source, err := files.Open(ctx, from)
	if err != nil {
		return err
	}
	defer source.Close()
	if err := files.Remove(ctx, staged); err != nil {
		return err
	}
	if err := files.Create(ctx, staged, 0o755, func(w io.Writer) error {
		_, err := io.Copy(w, source)
		return err
	}); err != nil {
		return err
	}
	if err := files.Remove(ctx, OwnProgram); err != nil {
		return err
	}
	return files.Rename(ctx, staged, OwnProgram)
}
