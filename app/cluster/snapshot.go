package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// A snapshot on its way to or from the operator has a name that begins with inTransit.
const (
	transitDir = "/var/lib/hactl"
	inTransit  = ".in-transit-"
)

// SaveOptions say where a snapshot goes, and who can open it.
type SaveOptions struct {
	// File is absolute. If it is "", a name is chosen in Directory.
	File, Directory string
	// Passphrase or else Recipients encrypt it, unless it is to be Plain.
	Passphrase config.Secret
	Recipients []string
	Plain      bool
	// Lock, unless it is nil, supplies the first two once a fetch knows that it needs them.
	Lock func() (config.Secret, []string, error)
}

// Received is a snapshot that has arrived on this machine.
type Received struct {
	File string `json:"file"`
	Host string `json:"host"`
	Size int64  `json:"size"`
	snapshot.Head
}

// Text writes the result for people.
func (r *Received) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("%s (%s) has %d keys at revision %d, as of %s. It came from %s, and is whole.",
		r.File, report.Size(r.Size), r.Keys, r.Revision, r.Time.UTC().Format(time.RFC3339), r.Host)
	if r.KubernetesVersion == "" {
		p.Line("note: a snapshot of an etcd host lacks the keys of the control planes")
	}
	if !r.Encrypted {
		p.Line("warning: it is not encrypted, and anyone who can read it controls the cluster")
	}
	return p.Err
}

// SaveSnapshot has the first control plane that can do so save a snapshot, and brings it here. It
// takes no lock and needs no API.
func SaveSnapshot(ctx context.Context, in Input, o SaveOptions) (*Received, error) {
	if err := checkNew(o.File); err != nil {
		return nil, err
	}
	f, err := fleet.Connect(ctx, in.Spec.Present(spec.ControlPlane), in.Access)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	problems := silence(f)
	for _, h := range f.Hosts {
		file, discard := transitFile(ctx, h)
		defer discard()
		f.BeginStage("save", 2)
		saved, err := runForSnapshot(ctx, f, h, "save the snapshot", o.call(saveCommand(in.Spec, file)))
		if err == nil {
			name := h.Name + "-" + saved.Time.UTC().Format("20060102T150405Z") + ".snapshot"
			return receive(ctx, f, h, *saved, cmp.Or(o.File, filepath.Join(o.Directory, name)))
		}
		problems.Add(h.Name, err)
		if ctx.Err() != nil || failure.AsFault(err).Code() == faults.CodeUsage { // the others would say the same
			break
		}
	}
	return nil, cmp.Or(context.Cause(ctx), problems.Err())
}

// saveCommand returns the node command that saves a snapshot.
func saveCommand(s *Spec, file string) []string {
	if s.Cluster.Datastore != nil {
		return []string{"hactl", "datastore", "dump", file}
	}
	return []string{"hactl", "etcd", "snapshot", "save", file}
}

// call adds the key to a node command that writes a snapshot.
func (o SaveOptions) call(argv []string) fleet.Call {
	switch {
	case o.Plain:
		return fleet.Call{Argv: append(argv, "--plain")}
	case len(o.Recipients) == 0:
		return fleet.Call{Argv: append(argv, "--passphrase-file", "-"), Stdin: strings.NewReader(o.Passphrase.Reveal() + "\n")}
	}
	for _, recipient := range o.Recipients {
		argv = append(argv, "--recipient="+recipient)
	}
	return fleet.Call{Argv: argv}
}

// silence returns the errors of the hosts that cannot be used.
func silence(f *fleet.Fleet) *failure.List {
	problems := &failure.List{}
	for name, err := range f.Silent {
		problems.Add(name, err)
	}
	return problems
}

// transitFile returns a new path on a host. Discard removes that file, and those of runs that were
// killed over a day ago.
func transitFile(ctx context.Context, h *fleet.Host) (file string, discard func()) {
	name := inTransit + rand.Text()
	return path.Join(transitDir, name), func() {
		// What remains is encrypted, and only takes up room.
		_, _ = h.Query(context.WithoutCancel(ctx), fleet.Call{Argv: []string{
			"find", transitDir, "-maxdepth", "1", "(", "-name", name, "-o", "-name", inTransit + "*", "-mtime", "+0", ")", "-delete",
		}})
	}
}

// runForSnapshot runs a node command whose result is a snapshot, with its progress.
func runForSnapshot(ctx context.Context, f *fleet.Fleet, h *fleet.Host, step string, call fleet.Call) (*snapshot.Stored, error) {
	out, err := runTracked(ctx, f, h, step, call)
	if err != nil {
		return nil, err
	}
	saved := &snapshot.Stored{}
	if json.Unmarshal(out, saved) != nil || !slices.Contains(call.Argv, saved.Name) {
		return nil, errors.New("its answer does not describe the snapshot")
	}
	return saved, nil
}

// runTracked runs a node command as a step. Like every such command, it is not cut short.
func runTracked(ctx context.Context, f *fleet.Fleet, h *fleet.Host, step string, call fleet.Call) (out []byte, err error) {
	call.Events = func(e fleet.Event) {
		e.Host, e.Step = h.Name, step
		f.Notify(e)
	}
	err = f.Track(h.Name, step, func() error {
		out, err = h.Run(context.WithoutCancel(ctx), call)
		return err
	})
	return out, err
}

// receive streams a host's snapshot into a local file, which appears only if all of it is right.
func receive(ctx context.Context, f *fleet.Fleet, h *fleet.Host, from snapshot.Stored, file string) (*Received, error) {
	err := f.Track(h.Name, "fetch "+report.Size(from.Size), func() error {
		return createFile(ctx, file, func(w io.Writer) error {
			r := snapshot.NewReceiver(w, from.Size)
			if err := h.Get(ctx, from.Name, r); err != nil {
				return err
			}
			return r.Check()
		})
	})
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), error(faults.CodeFailed.Fault(
			"the snapshot of "+h.Name+" has not arrived, so "+file+" was not written", err, "run the same command again")))
	}
	return &Received{File: file, Host: h.Name, Size: from.Size, Head: from.Head}, nil
}
