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
