package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/observe"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/s3"
	"github.com/hactl/hactl/phases/shared/report"
	"github.com/hactl/hactl/phases/snapshot"
)

// Latest stands for the name of the latest snapshot that has the cluster's keys, and no data that a recovery has given up.
const Latest = "latest"

// StoredSnapshot is one that a host has, or reaches in a bucket.
type StoredSnapshot struct {
	snapshot.Stored
	Host      string `json:"host"`
	Directory string `json:"directory"`
}

func (s *StoredSnapshot) path() string { return s3.Join(s.Directory, s.Name) }

// Snapshots is the result of ListSnapshots.
type Snapshots struct {
	// Snapshots has the latest first.
	Snapshots []StoredSnapshot `json:"snapshots"`
	// Problems are about hosts whose snapshots are not known.
	Problems []phases.Finding `json:"problems,omitempty"`
}

// Code is 1 if the list may be incomplete.
func (r *Snapshots) Code() phases.Code {
	if len(r.Problems) > 0 {
		return phases.CodeFailed
	}
	return 0
}

// Text writes the result for people.
func (r *Snapshots) Text(w io.Writer) error {
	p := report.To(w)
	if len(r.Snapshots) == 0 {
		p.Line("Found no snapshot on the hosts. To save one on this machine: hactl cluster snapshot save")
	} else {
		p.Table("NAME\tTIME\tSIZE\tKUBERNETES\tPLACE", func(row func(...string)) {
			for _, s := range r.Snapshots {
				place := s.Host + ":" + s.Directory
				if s3.IsObject(s.Directory) {
					place = s.Directory
				}
				row(s.Name, s.Time.UTC().Format(time.RFC3339), report.Size(s.Size), cmp.Or(phases.Foreign(s.KubernetesVersion), "-"), place)
			}
		})
	}
	for _, f := range r.Problems {
		printFinding(p, "problem", f)
	}
	return p.Err
}

func (in Input) connectKeepers(ctx context.Context) (*fleet.Fleet, error) {
	return fleet.Connect(ctx, append(in.Spec.Present(spec.ControlPlane), in.Spec.Present(spec.Etcd)...), in.Access)
}

// ListSnapshots returns those that the timers and the upgrades have saved.
func ListSnapshots(ctx context.Context, in Input) (*Snapshots, error) {
	f, err := in.connectKeepers(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return listSnapshots(ctx, f, in.Spec), context.Cause(ctx)
}

func listSnapshots(ctx context.Context, f *fleet.Fleet, s *Spec) *Snapshots {
	r, problems := &Snapshots{Snapshots: []StoredSnapshot{}}, silence(f)
	for _, found := range observe.Snapshots(ctx, f.Hosts, s, problems) {
		r.Snapshots = append(r.Snapshots, StoredSnapshot{Stored: found.Stored, Host: found.Host, Directory: found.Directory})
	}
	slices.SortFunc(r.Snapshots, func(a, b StoredSnapshot) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.Host, b.Host)) })
	if err := problems.Err(); err != nil {
		fault := failure.AsFault(err)
		r.Problems = []phases.Finding{{What: "some snapshots may be missing from the list", Why: fault.Error(), Fix: fault.Fixes}}
	}
	return r
}

// findSnapshot returns the one with a name, or Latest.
func findSnapshot(ctx context.Context, f *fleet.Fleet, s *Spec, name string) (*StoredSnapshot, error) {
	list := listSnapshots(ctx, f, s)
	i := slices.IndexFunc(list.Snapshots, func(stored StoredSnapshot) bool {
		isBackup := stored.KubernetesVersion != "" && !strings.HasPrefix(stored.Name, plan.GivenUpPrefix)
		return stored.Name == name || name == Latest && isBackup
	})
	var why error
	for _, p := range list.Problems {
		why = errors.New(p.Why)
		if i >= 0 && name == Latest {
			f.Notify(Event{Kind: phases.Warning, Host: list.Snapshots[i].Host, Reason: "another host may have a later snapshot: " + p.Why})
		}
	}
	if i < 0 {
		return nil, phases.CodeUsage.Fault(fmt.Sprintf("no host that answers has the snapshot %.200q", name), why,
			"see which there are: hactl cluster snapshot list", "or save a new one: hactl cluster snapshot save")
	}
	return &list.Snapshots[i], nil
}

// FetchSnapshot brings a stored snapshot here, as the File of o or under its own name.
func FetchSnapshot(ctx context.Context, in Input, name string, o SaveOptions) (*Received, error) {
	f, err := in.connectKeepers(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	found, err := findSnapshot(ctx, f, in.Spec, name)
	if err != nil {
		return nil, err
	}
	h, from, file := f.Host(found.Host), found.Stored, cmp.Or(o.File, filepath.Join(o.Directory, found.Name))
	if err := checkNew(file); err != nil {
		return nil, err
	}
	from.Name = found.path()
	f.BeginStage("fetch", 1)
	if s3.IsObject(from.Name) { // only the hosts are known to reach the bucket
		copied, discard := transitFile(ctx, h)
		defer discard()
		if err := in.copyFromBucket(ctx, f, h, from.Name, copied); err != nil {
			return nil, err
		}
		from.Name = copied
	}
	return receive(ctx, f, h, from, file)
}

func (in Input) copyFromBucket(ctx context.Context, f *fleet.Fleet, h *fleet.Host, object, file string) error {
	argv := append([]string{"hactl", "etcd", "snapshot", "copy", object, file}, in.Spec.Snapshots.BucketFlags(object)...)
	_, err := runForSnapshot(ctx, f, h, "copy it from the bucket", fleet.Call{Argv: argv})
	return failure.On(h.Name, err)
}

// Rehearsed is the result of VerifySnapshot.
type Rehearsed struct {
	Snapshot string `json:"snapshot"`
	Host     string `json:"host"`
	Objects  int    `json:"objects"`
	// ForKMS and KeysElsewhere count the objects that could not be decrypted there.
	ForKMS        int `json:"kmsObjects"`
	KeysElsewhere int `json:"objectsWithKeysElsewhere,omitempty"`
	// Problems are why a restore would not bring back the whole cluster.
	Problems []phases.Finding `json:"problems"`
}

// Code is 1 if there are problems.
func (r *Rehearsed) Code() phases.Code {
	if len(r.Problems) > 0 {
		return phases.CodeFailed
	}
	return 0
}

// Text writes the result for people.
func (r *Rehearsed) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("%s has restored %s on trial, with %d objects.", r.Host, r.Snapshot, r.Objects)
	if unread := r.ForKMS + r.KeysElsewhere; unread > 0 {
		p.Line("note: %d of them are encrypted with keys that the snapshot does not have, and were not checked", unread)
	}
	for _, f := range r.Problems {
		printFinding(p, "problem", f)
	}
	if len(r.Problems) == 0 {
		p.Line("A restore would bring back the cluster.")
	}
	return p.Err
}

// VerifySnapshot rehearses the restore of a local file, or else of a stored snapshot with that name.
// The host gets the passphrase, or the key of that one snapshot, for the time of the command.
func VerifySnapshot(ctx context.Context, in Input, from Snapshot) (*Rehearsed, error) {
	f, err := in.connectKeepers(ctx)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h, file, r := (*fleet.Host)(nil), "", &Rehearsed{Snapshot: from.File}
	if _, err := os.Stat(from.File); err == nil || strings.Contains(from.File, "/") {
		if h = rehearser(f, in.Spec); h == nil {
			return nil, cmp.Or(silence(f).Err(), errors.New("no host runs etcd"))
		}
		var discard func()
		file, discard = transitFile(ctx, h)
		defer discard()
		f.BeginStage("verify", 2)
		if err := f.Track(h.Name, "upload the snapshot", func() error { return h.Upload(ctx, from.File, file) }); err != nil {
			return nil, err
		}
		if from, err = unlockLocal(from); err != nil {
			return nil, err
		}
	} else {
		found, err := findSnapshot(ctx, f, in.Spec, from.File)
		if err != nil {
			return nil, err
		}
		h, file, r.Snapshot = f.Host(found.Host), found.path(), found.Name
		if s3.IsObject(file) && plan.NeedsUnlock(from) { // only the hosts are known to reach the bucket
			var discard func()
			file, discard = transitFile(ctx, h)
			defer discard()
			f.BeginStage("fetch", 1)
			if err := in.copyFromBucket(ctx, f, h, found.path(), file); err != nil {
				return nil, err
			}
		}
		if from, err = unlockOn(ctx, h, file, from); err != nil {
			return nil, err
		}
		f.BeginStage("verify", 1)
	}
	return r, failure.On(h.Name, r.rehearse(ctx, f, h, verifyCall(in.Spec, file, from)))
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

func verifyCall(s *Spec, file string, key Snapshot) fleet.Call {
	call := fleet.Call{Argv: append([]string{"hactl", "etcd", "snapshot", "verify", file}, s.Snapshots.BucketFlags(file)...)}
	if flags, input := plan.HostKey(key); len(flags) > 0 {
		call.Argv, call.Stdin = append(call.Argv, flags...), bytes.NewReader(input)
	}
	return call
}

func (r *Rehearsed) rehearse(ctx context.Context, f *fleet.Fleet, h *fleet.Host, call fleet.Call) error {
	out, err := runTracked(ctx, f, h, "restore it on trial", call)
	if err != nil && !fleet.Exit(err).HasResult {
		return err
	}
	name := r.Snapshot
	if unreadable := json.Unmarshal(out, r); unreadable != nil || err != nil && len(r.Problems) == 0 {
		return cmp.Or(err, unreadable)
	}
	r.Snapshot, r.Host = name, h.Name
	h.Origin().Findings(r.Problems)
	return nil
}
