package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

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
	Problems []faults.Finding `json:"problems,omitempty"`
}

// Code is 1 if the list may be incomplete.
func (r *Snapshots) Code() faults.Code {
	if len(r.Problems) > 0 {
		return faults.CodeFailed
	}
	return 0
}

// Text writes the result for people.
func (r *Snapshots) Text(w io.Writer) error {
	p := report.To(w)
	if len(r.Snapshots) == 0 {
		p.Line("Found no snapshot on the hosts. To save one on your machine: hactl cluster snapshot save")
	} else {
		p.Table("NAME\tTIME\tSIZE\tKUBERNETES\tPLACE", func(row func(...string)) {
			for _, s := range r.Snapshots {
				place := s.Host + ":" + s.Directory
				if s3.IsObject(s.Directory) {
					place = s.Directory
				}
				row(s.Name, s.Time.UTC().Format(time.RFC3339), report.Size(s.Size), cmp.Or(textfile.Foreign(s.KubernetesVersion), "-"), place)
			}
		})
	}
	for _, f := range r.Problems {
		printFinding(p, "problem", f)
	}
	return p.Err
}

// keepersOf returns the hosts that store snapshots.
func keepersOf(s *Spec) []spec.Host {
	return append(s.Present(spec.ControlPlane), s.Present(spec.Etcd)...)
}

// keepers returns the sessions with those hosts.
func keepers(f *fleet.Fleet) []*fleet.Host {
	return slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool { return h.Role.Untrusted() || h.Absent })
}

func (in Input) connectKeepers(ctx context.Context) (*fleet.Fleet, error) {
	return fleet.Connect(ctx, keepersOf(in.Spec), in.Access)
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
	r, problems := &Snapshots{Snapshots: []StoredSnapshot{}}, &failure.List{}
	for _, h := range keepersOf(s) {
		problems.Add(h.Name, f.Silent[h.Name])
	}
	for _, found := range observe.Snapshots(ctx, keepers(f), s, problems) {
		r.Snapshots = append(r.Snapshots, StoredSnapshot{Stored: found.Stored, Host: found.Host, Directory: found.Directory})
	}
	slices.SortFunc(r.Snapshots, func(a, b StoredSnapshot) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.Host, b.Host)) })
	if err := problems.Err(); err != nil {
		fault := failure.AsFault(err)
		r.Problems = []faults.Finding{{What: "some snapshots may be missing from the list", Why: fault.Error(), Fix: fault.Fixes.InWords()}}
	}
	return r
}

// findSnapshot returns the one with a name, or Latest.
func findSnapshot(ctx context.Context, f *fleet.Fleet, s *Spec, name string) (*StoredSnapshot, error) {
	list := listSnapshots(ctx, f, s)
	var backups []StoredSnapshot
	if name == Latest {
		backups = backupsAmong(ctx, f, list.Snapshots)
	}
	matches := func(stored StoredSnapshot) bool { return stored.Name == name || slices.Contains(backups, stored) }
	i := slices.IndexFunc(list.Snapshots, matches)
	if name == Latest {
		timely := slices.IndexFunc(list.Snapshots, func(s StoredSnapshot) bool { return matches(s) && !isPostdated(ctx, f, s) })
		if timely > i {
			passed := list.Snapshots[i]
			f.Notify(Event{Kind: workflow.Warning, Host: passed.Host, Reason: passed.Name + " is from the future, and so not the latest"})
			i = timely
		}
	}
	var why error
	for _, p := range list.Problems {
		why = errors.New(p.Why)
		if i >= 0 && name == Latest {
			f.Notify(Event{Kind: workflow.Warning, Host: list.Snapshots[i].Host, Reason: "another host may have a later snapshot: " + p.Why})
		}
	}
	if i >= 0 {
		return &list.Snapshots[i], nil
	}
	fixes := []string{"see which there are: hactl cluster snapshot list", "or save a new one: hactl cluster snapshot save"}
	if dir := s.Snapshots.Directory(); s3.IsObject(dir) && why != nil { // a reinstalled host lacks the credentials
		fixes[1] = "or read the bucket on your machine, with hactl etcd snapshot list and copy: hactl help etcd-snapshots.md"
	}
	return nil, faults.CodeUsage.Fault(fmt.Sprintf("no host that answers has the snapshot %.200q", name), why, fixes...)
}

// FetchSnapshot brings a stored snapshot here, as the File of o or under its own name. Its host encrypts a plain one.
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
	encrypts := !found.Encrypted && !o.Plain
	if encrypts && o.Lock != nil {
		if o.Passphrase, o.Recipients, err = o.Lock(); err != nil {
			return nil, err
		}
	}
	from.Name = found.path()
	if encrypts || s3.IsObject(from.Name) { // only the hosts are known to reach the bucket
		o.Plain = !encrypts
		copied, discard := transitFile(ctx, h)
		defer discard()
		f.BeginStage("copy", 1)
		made, err := in.copyOnHost(ctx, f, h, copyOrder{from: from.Name, to: copied, key: o})
		if err != nil {
			return nil, err
		}
		from = *made
	}
	f.BeginStage("fetch", 1)
	return receive(ctx, f, h, from, file)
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
	Problems []faults.Finding `json:"problems"`
}

// Code is 1 if there are problems.
func (r *Rehearsed) Code() faults.Code {
	if len(r.Problems) > 0 {
		return faults.CodeFailed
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
	s, err := in.resolveForRehearsal(ctx, f, from)
	if err != nil {
		return nil, err
	}
	defer s.discard()
	f.BeginStage("verify", 1)
	r := &Rehearsed{Snapshot: s.File}
	return r, failure.On(s.host.Name, r.rehearse(ctx, f, s.host, verifyCall(s.path, s.Snapshot)))
}

func verifyCall(file string, key Snapshot) fleet.Call {
	call := fleet.Call{Argv: []string{"hactl", "etcd", "snapshot", "verify", file}}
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
