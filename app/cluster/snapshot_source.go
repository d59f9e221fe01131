package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"strings"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// source is a snapshot that the operator has named, and the place where it is.
type source struct {
	// Snapshot is ready for plan.HostKey. Its File is a local file or a stored name, and never Latest.
	Snapshot
	// host has it at path. It is nil for a file of this machine.
	host *fleet.Host
	path string
	// discard removes the temporary copy at path, if it is one.
	discard func()
}

// isPath reports whether a name can only be a file.
func isPath(name string) bool { return strings.ContainsAny(name, "/"+string(os.PathSeparator)) }

// isLocal reports whether a name means a file of this machine, which takes precedence over a stored snapshot.
func isLocal(name string) bool {
	info, err := os.Stat(name)
	return isPath(name) || err == nil && !info.IsDir()
}

// resolve finds the snapshot whose File is a local file, a stored name or Latest, and prepares its key. One in a bucket
// is copied to a host, because only the hosts are known to reach the bucket. The caller discards the result.
func (in Input) resolve(ctx context.Context, f *fleet.Fleet, from Snapshot) (*source, error) {
	if isLocal(from.File) {
		from, err := unlockLocal(from)
		return &source{Snapshot: from, discard: func() {}}, err
	}
	found, err := findSnapshot(ctx, f, in.Spec, from.File)
	if fault, is := errors.AsType[*faults.Fault](err); is && from.File != Latest {
		fault.What += ", and this directory has no such file"
	}
	if err != nil {
		return nil, err
	}
	return in.resolveStored(ctx, f, from, found)
}

// resolveStored is resolve for a snapshot that has been found.
func (in Input) resolveStored(ctx context.Context, f *fleet.Fleet, from Snapshot, found *StoredSnapshot) (_ *source, err error) {
	from.File = found.Name
	s := &source{host: f.Host(found.Host), path: found.path(), discard: func() {}}
	if s3.IsObject(s.path) {
		f.BeginStage("fetch", 1)
		s.path, s.discard = transitFile(ctx, s.host)
		_, err = in.copyOnHost(ctx, f, s.host, copyOrder{from: found.path(), to: s.path, key: SaveOptions{Plain: true}})
	}
	if err == nil {
		s.Snapshot, err = unlockOn(ctx, s.host, s.path, from)
	}
	if err != nil {
		s.discard()
		return nil, err
	}
	return s, nil
}

// resolveForRehearsal is resolve, and brings the snapshot to a host that has an etcd to restore it with.
func (in Input) resolveForRehearsal(ctx context.Context, f *fleet.Fleet, from Snapshot) (*source, error) {
	return in.resolveOn(ctx, f, from, rehearser(f, in.Spec))
}

// resolveOn is resolve, and brings the snapshot to a host, unless another one with that role has it.
func (in Input) resolveOn(ctx context.Context, f *fleet.Fleet, from Snapshot, to *fleet.Host) (*source, error) {
	s, err := in.resolve(ctx, f, from)
	if err != nil {
		return nil, err
	}
	switch {
	case s.host != nil && (to == nil || to.Role == s.host.Role):
		return s, nil
	case to == nil:
		return nil, cmp.Or(silence(f).Err(), errors.New("no host runs etcd"))
	}
	defer s.discard()
	moved := &source{Snapshot: s.Snapshot, host: to}
	moved.path, moved.discard = transitFile(ctx, to)
	if s.host == nil {
		f.BeginStage("upload", 1)
		err = f.Track(to.Name, "upload the snapshot", func() error { return to.Upload(ctx, s.File, moved.path) })
	} else {
		err = in.relay(ctx, f, s, moved)
	}
	if err != nil {
		moved.discard()
		return nil, err
	}
	return moved, nil
}

// relay copies a stored snapshot to another host. A plain one gets a passphrase that ends with this command, so that
// a killed run leaves no keys of the control planes on an etcd host.
func (in Input) relay(ctx context.Context, f *fleet.Fleet, from, to *source) error {
	file := from.path
	if plan.IsPlain(from.Snapshot) {
		var discard func()
		file, discard = transitFile(ctx, from.host)
		defer discard()
		passphrase := rand.Text()
		to.Snapshot = usingPassphrase(to.Snapshot, config.Secret(passphrase))
		f.BeginStage("encrypt", 1)
		order := copyOrder{from: from.path, to: file, key: SaveOptions{Passphrase: config.Secret(passphrase)}}
		if _, err := in.copyOnHost(ctx, f, from.host, order); err != nil {
			return err
		}
	}
	sum, err := from.host.Sum(ctx, file)
	if err != nil {
		return failure.On(from.host.Name, err)
	}
	f.BeginStage("copy", 1)
	return f.Track(to.host.Name, "copy the snapshot from "+from.host.Name, func() error {
		return to.host.CopyFrom(ctx, fleet.HostFile{Host: from.host, Path: file, SHA256: sum}, to.path)
	})
}

// rehearser returns a host that has an etcd to restore with, or nil.
func rehearser(f *fleet.Fleet, s *Spec) *fleet.Host {
	for _, h := range f.Hosts {
		if h.Role == spec.Etcd || len(s.Present(spec.Etcd)) == 0 {
			return h
		}
	}
	return nil
}

// copyOrder is a copy of a snapshot that a host makes. Key encrypts it, unless it is encrypted already.
type copyOrder struct {
	from, to string
	key      SaveOptions
}

// copyOnHost returns the copy, whose Name is its path.
func (in Input) copyOnHost(ctx context.Context, f *fleet.Fleet, h *fleet.Host, o copyOrder) (*snapshot.Stored, error) {
	step := "encrypt it"
	if o.key.Plain {
		step = "copy it from the bucket"
	}
	call := o.key.call(append([]string{"hactl", "etcd", "snapshot", "copy", o.from, o.to}, in.Spec.Snapshots.BucketFlags(o.from)...))
	call.Harmless = true
	copied, err := runForSnapshot(ctx, f, h, step, call)
	return copied, failure.On(h.Name, err)
}
