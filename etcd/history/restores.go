package history

import (
	"slices"
	"time"
)

// DatabaseRestore returns the record that an SQL datastore has got the data of a snapshot.
func DatabaseRestore(saved, now time.Time) RecoveryRecord {
	return RecoveryRecord{ClusterID: DatabaseID, Time: now.UTC(), SnapshotTime: saved}
}

// WithoutDatabaseRestores leaves out the records that say nothing about hosts.
func (list Records) WithoutDatabaseRestores() Records {
	return slices.DeleteFunc(slices.Clone(list), func(r RecoveryRecord) bool {
		return r.ClusterID == DatabaseID && !r.SnapshotTime.IsZero()
	})
}

// IsOutlived reports whether a cluster had parted by then from the one that replaces it, as when lost hosts return.
func (list Records) IsOutlived(id string, at time.Time) bool {
	for i, r := range slices.Backward(list) {
		if r.ClusterID == id || r.SnapshotTime.Equal(at) {
			return false
		}
		if slices.Contains(r.Replaces, id) {
			return at.After(list[:i].parting(id, r))
		}
	}
	return false
}

// parting returns since when a cluster has had other data than the one that replaces it. That is earlier than the
// replacement if this has only chosen a side of a split.
func (list Records) parting(id string, replacement RecoveryRecord) time.Time {
	for _, r := range list {
		isRebuilt := r.Member != "" && r.Member == replacement.Member && slices.Contains(replacement.Replaces, r.ClusterID)
		isKept := r.ClusterID == replacement.ClusterID || isRebuilt
		hasLeftIt := isKept && slices.Contains(r.Replaces, id)
		hasMadeIt := r.ClusterID == id && slices.Contains(r.Replaces, replacement.ClusterID)
		if hasLeftIt || hasMadeIt {
			return r.Time
		}
	}
	return replacement.Time
}

// HasGivenUp reports whether the restores of a lineage have given up the data that a cluster had at some time.
func (list Records) HasGivenUp(id string, at time.Time) bool {
	var restored time.Time
	for _, r := range slices.Backward(list) {
		isUndone := !restored.IsZero() && r.Time.After(restored)
		if r.SnapshotTime.IsZero() || isUndone {
			continue
		}
		isOfNewData := id == r.ClusterID && id != DatabaseID
		if isOfNewData || at.After(r.Time) && !slices.Contains(r.Replaces, id) {
			return false
		}
		if at.After(r.SnapshotTime) {
			return true
		}
		restored = r.SnapshotTime
	}
	return false
}
