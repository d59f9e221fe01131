package snapshot

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

// The schedule of keyless snapshots, unless the user names another.
const (
	KeylessEvery       = 12 * time.Hour
	KeylessKeep        = 5
	KeylessVerifyEvery = 7
)

// Why hactl saves no keyless snapshots. Each completes "because".
const (
	Exposing    = "they would take data from an encrypted disk to a plain one"
	ForeignEtcd = "they would copy an etcd that may have others' data"
	OnServer    = "they would take data from the database server to the control planes"
)

// DatastoreObstacle returns why the data of a cluster gets no keyless snapshots, "" if it does. An external etcd
// counts as foreign unless the caller knows that hactl's own hosts run it.
func DatastoreObstacle(c *config.Cluster) string {
	switch {
	case c.ForeignEtcd() != nil:
		return ForeignEtcd
	case c.Datastore != nil && c.Datastore.Shared():
		return OnServer
	}
	return ""
}

// ReadDisks compares the disks of the directories with the cluster's data and keys with those of keyless snapshots.
func ReadDisks(ctx context.Context, h host.Host, dataDirs []string) nodeinfo.Disks {
	isEncrypted := func(dir string) bool { return disk.IsEncrypted(ctx, h, dir) }
	return nodeinfo.Disks{
		EncryptedData:      slices.ContainsFunc(dataDirs, isEncrypted),
		EncryptedSnapshots: isEncrypted(Dir) && (isEncrypted(database.ScratchDir) || disk.IsInMemory(ctx, h, database.ScratchDir)),
	}
}

// ListKeyless returns a host's keyless snapshots, the latest first. One that the user has renamed is the user's. One from
// after until was saved with a wrong clock, and counts as older. One of another etcd cluster, as from before a recovery,
// comes last.
func ListKeyless(ctx context.Context, files host.Files, clusterID string, until time.Time) ([]Stored, error) {
	list, err := List(ctx, files, Dir)
	list = slices.DeleteFunc(list, func(s Stored) bool { return !s.Keyless || s.Encrypted || savedBy(s.Name) == "" })
	rank := func(s Stored) (n int) {
		if s.ClusterID != clusterID {
			n = 2
		}
		if s.Time.After(until) {
			n++
		}
		return n
	}
	slices.SortStableFunc(list, func(a, b Stored) int { return rank(a) - rank(b) })
	return list, err
}

// Retention says which keyless snapshots stay on a host. Its methods take the result of ListKeyless.
type Retention struct {
	// Keep is how many stay that Node has saved of ClusterID. Proven, whose restore was rehearsed, is among them.
	// Any other snapshot stays until that many come before it.
	Node, ClusterID string
	Keep            int
	Proven          string
	// Budget is how many bytes all may have together; zero means any.
	Budget int64
	// Rotated is when the last rotation of the CAs has ended on this host, and Keyring has its keys for encryption at rest.
	// History also has the keys that a rotation has dropped.
	Rotated          time.Time
	Keyring, History atrest.Keyring
	// CACertHash is the hash of this host's CA, and Lineage has the hashes before and after its rotations.
	CACertHash string
	Lineage    []string
}

// IsOwn reports whether this host has saved a snapshot of the present etcd cluster.
func (r Retention) IsOwn(s Stored) bool { return s.Node == r.Node && s.ClusterID == r.ClusterID }

// IsOfOtherCluster reports whether a snapshot has a CA that this host's cluster is not known to have had. It may be the
// last backup of a cluster that was reset.
func (r Retention) IsOfOtherCluster(s Stored) bool {
	if s.CACertHash == "" || s.CACertHash == r.CACertHash || slices.Contains(r.Lineage, s.CACertHash) {
		return false
	}
	return len(r.Lineage) > 0 || !s.Time.Before(r.Rotated) // an etcd host has no lineage
}

// HasOldKeys reports whether a rotation has withdrawn keys that a snapshot has. A key that is merely lost does not
// count, because the snapshot may have its last copy.
func (r Retention) HasOldKeys(s Stored) bool {
	encrypts := len(r.Keyring.Keys) > 0
	lacksKey := encrypts && s.EncryptionKey != "" && !r.Keyring.Reads(s.EncryptionKey)
	// A restore takes the key file back, and so loses later keys without withdrawing them.
	hasHadKey := s.ClusterID == r.ClusterID || r.History.Reads(s.EncryptionKey)
	return s.Time.Before(r.Rotated) || lacksKey && hasHadKey
}

// Surplus returns those that do not stay. The latest always stays, and old keys go only once it has the new ones.
func (r Retention) Surplus(list []Stored) (surplus []Stored) {
	if len(list) == 0 {
		return nil
	}
	dropsOldKeys := !r.HasOldKeys(list[0])
	wanted := slices.Clone(list)
	if i := slices.IndexFunc(wanted, func(s Stored) bool { return s.Name == r.Proven }); i > 0 {
		wanted = slices.Concat(list[:1], list[i:i+1], list[1:i], list[i+1:])
	}
	var own int
	var total int64
	for i, s := range wanted {
		isTooMany := own >= r.Keep
		isTooLarge := r.Budget > 0 && total+s.Size > r.Budget
		if i > 0 && (isTooMany || isTooLarge || dropsOldKeys && r.HasOldKeys(s)) {
			surplus = append(surplus, s)
			continue
		}
		total += s.Size
		if r.IsOwn(s) {
			own++
		}
	}
	return surplus
}

// Freeing returns the oldest of a list that have so many bytes together, but never the latest. It returns none if
// that would not be enough.
func Freeing(list []Stored, bytes int64) []Stored {
	for i := len(list) - 1; i > 0; i-- {
		bytes -= list[i].Size
		if bytes <= 0 {
			return list[i:]
		}
	}
	return nil
}

// RemoveKeyless removes some of a list, unless no intact one would remain.
func RemoveKeyless(ctx context.Context, files host.Files, list, surplus []Stored) error {
	t := &Removal{Host: files, Dir: Dir, Removed: slices.Clone(surplus)}
	kept := slices.DeleteFunc(slices.Clone(list), func(s Stored) bool { return slices.Contains(surplus, s) })
	if err := t.keepLastGood(ctx, kept); err != nil {
		return err
	}
	return remove(ctx, t)
}
