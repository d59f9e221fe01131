package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/workflow"
)

// Stored is an archive in a directory.
type Stored struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	Head
}

// List returns the archives in a directory, which may be in a bucket, the latest first.
// It decrypts nothing, and leaves out files that are no archives, not complete, or cannot be read.
func List(ctx context.Context, files host.Files, dir string) ([]Stored, error) {
	names, err := namesIn(ctx, files, dir)
	if err != nil {
		return nil, err
	}
	return readHeads(ctx, files, dir, names)
}

// Latest returns the latest archive of a node whose name Save has chosen and whose time is
// not after until; the zero value if there is none. It opens no others, because in a bucket
// each costs requests.
func Latest(ctx context.Context, files host.Files, dir, node string, until time.Time) (Stored, error) {
	names, err := namesIn(ctx, files, dir)
	for _, name := range slices.Backward(names) {
		if savedBy(name) != node {
			continue
		}
		list, err := readHeads(ctx, files, dir, []string{name})
		if err != nil {
			return Stored{}, err
		}
		if len(list) == 1 && list[0].Node == node && !list[0].Time.After(until) {
			return list[0], nil
		}
	}
	return Stored{}, err
}

// chosenName matches the names that Save chooses.
var chosenName = regexp.MustCompile(`^(.+)-\d{8}T\d{6}Z\` + suffix + `$`)

// savedBy returns the node in a name that Save has chosen, "" for other names.
func savedBy(name string) string {
	if match := chosenName.FindStringSubmatch(name); match != nil {
		return match[1]
	}
	return ""
}

// namesIn returns the sorted names in a directory, none if it does not exist.
func namesIn(ctx context.Context, files host.Files, dir string) ([]string, error) {
	info, err := files.Stat(ctx, s3.Join(dir, ""))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return info.Names, err
}

// readHeads is List for some names.
func readHeads(ctx context.Context, files host.Files, dir string, names []string) ([]Stored, error) {
	list := []Stored{}
	for _, name := range names {
		err := with(ctx, files, s3.Join(dir, name), func(a *archive, size int64) error {
			if isPlain(name) {
				list = append(list, Stored{name, size, a.Head})
			}
			return nil
		})
		if err != nil && !errors.Is(err, sealed.ErrDamaged) && !errors.Is(err, errUnread) && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	slices.SortFunc(list, func(a, b Stored) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.Name, b.Name)) })
	return list, nil
}

// errUnread means that the disk or the storage has failed, which says nothing about the archive.
var errUnread = errors.New("the file cannot be read")

// reader keeps the error with which the file could not be read.
type reader struct {
	host.File
	err error
}

func (r *reader) ReadAt(p []byte, at int64) (int, error) {
	n, err := r.File.ReadAt(p, at)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = fmt.Errorf("%w: %w", errUnread, err)
	}
	return n, err
}

// with opens an archive for do. The error wraps errUnread if the file cannot be read.
func with(ctx context.Context, files host.Files, file string, do func(a *archive, size int64) error) error {
	info, err := files.Stat(ctx, file)
	if err != nil {
		return err
	}
	if !info.Mode.IsRegular() {
		return damaged("it is not a regular file")
	}
	f, err := files.Open(ctx, file)
	if err != nil {
		return err
	}
	defer f.Close()
	r := &reader{File: f}
	a, err := open(r, info.Size)
	if err == nil {
		err = do(a, info.Size)
	}
	if err != nil && r.err != nil {
		return r.err
	}
	return err
}

// Removal is the task of `etcd snapshot delete` and `etcd snapshot prune`.
type Removal struct {
	Host host.Files
	Dir  string
	// ClusterID is etcd's, in hexadecimal: archives of other clusters stay.
	ClusterID string
	// Name is the archive to remove. If it is "", all archives of Node are removed but
	// the latest, as many as Keep says, and Proven, whose restore was rehearsed.
	Name, Node string
	Keep       int
	Proven     string
	DryRun     bool
	// Until is the latest time that a snapshot can have, zero for any. A later one was saved
	// with a wrong clock, and counts as the oldest.
	Until time.Time

	// Removed are those that were or, in a dry run, would be removed.
	Removed []Stored
	// Kept is how many archives of the cluster stay, with Node only those of the node.
	Kept int
}

// RemovalPhases lists the phases of the commands that remove archives.
func RemovalPhases() []workflow.Phase[Removal] {
	return []workflow.Phase[Removal]{
		{Name: "verify", Title: "verify that a good snapshot remains", Apply: choose},
		{
			Name: "remove", Title: "remove snapshots",
			Skip: func(t *Removal) string {
				if t.DryRun {
					return "dry run"
				}
				return ""
			},
			Apply: remove,
		},
	}
}

func remove(ctx context.Context, t *Removal) error {
	for _, s := range t.Removed {
		if err := t.Host.Remove(ctx, s3.Join(t.Dir, s.Name)); err != nil {
			return err
		}
	}
	return nil
}

func choose(ctx context.Context, t *Removal) error {
	list, err := List(ctx, t.Host, t.Dir)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(list, func(s Stored) bool { return s.Name == t.Name }); t.Name != "" && (i < 0 || list[i].ClusterID != t.ClusterID) {
		return faults.CodeUnsafe.Fault(fmt.Sprintf("%q is not removed, because it is not a complete snapshot of this cluster", t.Name), nil,
			"see what there is: hactl etcd snapshot list", "if you do not need the file, remove it yourself")
	}
	list = slices.DeleteFunc(list, func(s Stored) bool { return s.ClusterID != t.ClusterID || t.Name == "" && s.Node != t.Node })
	slices.SortStableFunc(list, func(a, b Stored) int { return cmp.Compare(t.early(a), t.early(b)) })
	var kept []Stored
	for i, s := range list {
		if t.Name == "" && (i < t.Keep || s.Name == t.Proven) || t.Name != "" && s.Name != t.Name {
			kept = append(kept, s)
		} else {
			t.Removed = append(t.Removed, s)
		}
	}
	return t.keepLastGood(ctx, kept)
}

// keepLastGood takes an archive out of Removed if none of those that stay is intact.
func (t *Removal) keepLastGood(ctx context.Context, kept []Stored) error {
	t.Kept = len(kept)
	if len(t.Removed) == 0 || t.firstGood(ctx, kept) >= 0 {
		return nil
	}
	last := t.firstGood(ctx, t.Removed)
	switch {
	case last >= 0 && t.Name != "":
		return faults.CodeUnsafe.Fault(t.Name+" is the last good snapshot of this cluster", nil,
			"save another one first: hactl etcd snapshot save")
	case last >= 0:
		workflow.Warn(ctx, t.Removed[last].Name+" is kept, because the later snapshots are damaged")
		t.Removed = slices.Delete(t.Removed, last, last+1)
		t.Kept++
	}
	return nil
}

// early returns 1 for a snapshot whose time has not come, else 0.
func (t *Removal) early(s Stored) int {
	if !t.Until.IsZero() && s.Time.After(t.Until) {
		return 1
	}
	return 0
}

// firstGood returns the index of the first archive that is not damaged, or -1.
func (t *Removal) firstGood(ctx context.Context, list []Stored) int {
	return slices.IndexFunc(list, func(s Stored) bool {
		return with(ctx, t.Host, s3.Join(t.Dir, s.Name), func(a *archive, _ int64) error { return a.verify(ctx) }) == nil
	})
}
