// Package database works with the data of an etcd that does not run: it verifies copies of
// a database, adds what only the log has, and makes a new cluster of them.
//
// Parts of it access the machine directly, without a port.
package database

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"

	"github.com/hactl/hactl/etcd"
)

// ScratchDir is on a disk, other than /tmp.
const ScratchDir = "/var/tmp"

// RevisionBump is how far the revisions of a restored database are ahead, so that no client has seen a later one.
const RevisionBump = 1_000_000_000

// bumpFrom returns what is added to a revision. Clients may know the revisions of a cluster that an earlier
// restore has made, perhaps minutes ago and of another copy. So the new revision follows from the time in
// microseconds alone: no cluster writes a million times in a second. Only a clock that is behind needs the old one.
func bumpFrom(last int64, now time.Time) uint64 {
	const oneSecond = 1_000_000
	if ahead := now.UnixMicro() + RevisionBump - last; ahead >= oneSecond {
		return uint64(ahead)
	}
	return RevisionBump
}

// bump is bumpFrom for the last revision of a database.
func bump(file string, now time.Time) (uint64, error) {
	last := int64(0)
	err := view(file, func(tx *bbolt.Tx) error {
		if key, _ := tx.Bucket(schema.Key.Name()).Cursor().Last(); len(key) >= 8 {
			last = int64(binary.BigEndian.Uint64(key))
		}
		return nil
	})
	return bumpFrom(last, now), err
}

// NewScratch returns an empty file for a database that is not encrypted. The file has no
// name, so nothing is left of it, however hactl ends. The caller closes it.
func NewScratch() (*os.File, error) {
	f, err := os.CreateTemp(ScratchDir, "hactl-database-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// pathOf returns a path of a file without a name, while it is open.
func pathOf(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }

// Inspect verifies that etcd can use the copy of a database, and returns its last
// revision and the number of its keys.
func Inspect(f *os.File) (revision int64, keys int, err error) {
	s, err := Summarize(f)
	return s.Revision, s.Keys, err
}

// ErrDamaged means that etcd could not use its data either.
var ErrDamaged = errors.New("the database of etcd cannot be read")

// guard calls f, which reads a database, and returns its panics as errors: the packages of
// etcd panic if a file is damaged. The error wraps ErrDamaged unless etcd uses the database.
func guard(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, r)
		}
	}()
	switch err := f(); {
	case errors.Is(err, bbolterrors.ErrTimeout):
		return fmt.Errorf("etcd uses its database: %w", err)
	case err != nil:
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}

// Dirs are the directories of a member: Log is that of its log if it is not in the data.
type Dirs struct{ Data, Log string }

func (d Dirs) log() string { return cmp.Or(d.Log, filepath.Join(d.Data, "member", "wal")) }

// Restore writes a copy of a database into directories, which must be empty or missing, as the
// data of the only member of a new cluster. The cluster has another ID, so that it refuses
// members of the old one. All earlier revisions count as compacted, so that clients list
// everything again instead of continuing their watches. Alarms end, and a database that was
// full gets room. After an error, the directories have no data.
func Restore(db *os.File, name, peerURL string, to Dirs) error {
	more, err := bump(pathOf(db), time.Now())
	if err != nil {
		return err
	}
	err = snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath: pathOf(db), Name: name, OutputDataDir: to.Data, OutputWALDir: to.Log, PeerURLs: []string{peerURL},
		InitialCluster: etcd.Founding(name, peerURL).Cluster, InitialClusterToken: "hactl-" + rand.Text(),
		RevisionBump: more, MarkCompacted: true,
		SkipHashCheck: true, // callers verify what comes from elsewhere
	})
	if err == nil && HasAlarms(db) {
		err = guard(func() error { return endAlarms(file(to.Data)) })
	}
	if err != nil {
		return errors.Join(fmt.Errorf("restore the database of etcd: %w", err), os.RemoveAll(filepath.Join(to.Data, "member")), os.RemoveAll(to.log()))
	}
	return nil
}

// file returns the database in a data directory.
func file(dataDir string) string { return filepath.Join(dataDir, "member", "snap", "db") }

// Members lists the members of the cluster as the data of this machine's member has them.
// It fails while etcd runs.
func Members(dataDir string) ([]etcd.Member, error) { return membersIn(file(dataDir)) }

// MembersOf is Members with a copy of a database.
func MembersOf(db *os.File) ([]etcd.Member, error) { return membersIn(pathOf(db)) }

func membersIn(file string) (members []etcd.Member, err error) {
	err = view(file, func(tx *bbolt.Tx) error {
		return tx.Bucket(schema.Members.Name()).ForEach(func(_, data []byte) error {
			var m membership.Member
			err := json.Unmarshal(data, &m)
			members = append(members, etcd.Member{ID: uint64(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, Learner: m.IsLearner})
			return err
		})
	})
	return members, err
}

// view reads a database that no etcd uses.
func view(file string, read func(*bbolt.Tx) error) error {
	return guard(func() error {
		db, err := bbolt.Open(file, 0o600, &bbolt.Options{ReadOnly: true, Timeout: 100 * time.Millisecond})
		if err != nil {
			return err
		}
		defer db.Close()
		return db.View(read)
	})
}

// update changes a copy of a database. Restore writes it to the disk.
func update(f *os.File, write func(*bbolt.Tx) error) error {
	return guard(func() error {
		db, err := bbolt.Open(pathOf(f), 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true, NoFreelistSync: true})
		if err != nil {
			return err
		}
		defer db.Close()
		return db.Update(write)
	})
}
