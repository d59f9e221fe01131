package history

import (
	"cmp"
	"crypto/sha1"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
)

// Member is a member of an etcd cluster.
type Member struct {
	ClusterID, ID uint64
	PeerURLs      []string
	// Token is its --initial-cluster-token, "" for etcd's default.
	Token string
}

// FoundedByRecovery reports whether a member has founded its cluster with another token than its own, as a recovery
// does. etcd derives a founder's ID from its peer URLs and the token, and the cluster's ID from the IDs of its founders
// (etcd v3.7, etcdserver/api/membership). A founder that has moved to another address looks the same.
func (m Member) FoundedByRecovery() bool {
	isFounder := m.ClusterID == shortHash(binary.BigEndian.AppendUint64(nil, m.ID))
	usualID := shortHash([]byte(strings.Join(slices.Sorted(slices.Values(m.PeerURLs)), "") + cmp.Or(m.Token, "etcd-cluster")))
	return isFounder && m.ID != usualID && FormatID(m.ClusterID) != DefaultID
}

func shortHash(data []byte) uint64 {
	sum := sha1.Sum(data)
	return binary.BigEndian.Uint64(sum[:8])
}

// FormatID returns the ID of a cluster as records have it.
func FormatID(id uint64) string { return strconv.FormatUint(id, 16) }
