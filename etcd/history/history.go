// Package history keeps the records of recoveries: which etcd cluster has replaced which others. A host has them in
// a file, which can be read while etcd is down. etcd has a copy, from which joining hosts get theirs.
package history

import (
	"encoding/json"
	"regexp"
	"slices"
	"time"
)

const (
	// Key is where etcd has the records.
	Key = "/hactl/recoveries"
	// DefaultID is the ID of every cluster that etcdutl restores with its defaults, so it names none of them.
	DefaultID = "cdf818194e3a8c32"
	// DatabaseID takes the place of etcd's ID in the records of a cluster with SQL.
	DatabaseID = "0"

	// mostRecords are kept, and sizeLimit is how many bytes of a file are read.
	mostRecords = 100
	sizeLimit   = 1 << 20
)

// Records is a list with the oldest first.
type Records []RecoveryRecord

var clusterID = regexp.MustCompile(`^[0-9a-f]{1,16}$`)

// Decode returns the history in the content of a file or of Key.
func Decode(data []byte) History {
	var stored History
	err := json.Unmarshal(data, &stored)
	isIncomplete := func(r RecoveryRecord) bool { return !clusterID.MatchString(r.ClusterID) || r.Time.IsZero() }
	if err != nil || len(stored.Records) == 0 || slices.ContainsFunc(stored.Records, isIncomplete) {
		return History{Damaged: true}
	}
	return History{Records: stored.Records}
}

// Encode is the reverse of Decode.
func (list Records) Encode() ([]byte, error) { return json.Marshal(History{Records: list}) }

// Has reports whether a record is in the list.
func (list Records) Has(r RecoveryRecord) bool {
	return slices.ContainsFunc(list, func(known RecoveryRecord) bool {
		return known.ClusterID == r.ClusterID && known.Time.Equal(r.Time)
	})
}

// With returns the records of both lists, each once.
func (list Records) With(more ...RecoveryRecord) Records {
	all := slices.Clone(list)
	for _, r := range more {
		if !all.Has(r) {
			all = append(all, r)
		}
	}
	slices.SortStableFunc(all, func(a, b RecoveryRecord) int { return a.Time.Compare(b.Time) })
	return all[max(len(all)-mostRecords, 0):]
}

// Next returns the time of a new record. It must be the last one, even if the clock of an earlier one was ahead.
func (list Records) Next(now time.Time) time.Time {
	if len(list) == 0 || now.After(list[len(list)-1].Time) {
		return now.UTC()
	}
	return list[len(list)-1].Time.Add(time.Second)
}

// Latest returns the last record that has made or kept a cluster, or nil.
func (list Records) Latest(id string) *RecoveryRecord {
	for i, r := range slices.Backward(list) {
		if r.ClusterID == id {
			return &list[i]
		}
	}
	return nil
}

// Recoveries leaves out the records that only give hosts up.
func (list Records) Recoveries() Records {
	return slices.DeleteFunc(slices.Clone(list), func(r RecoveryRecord) bool { return len(r.GivenUp) > 0 })
}

// GivenUp returns when a host has last been given up, or the zero time.
func (list Records) GivenUp(host string) time.Time {
	for _, r := range slices.Backward(list) {
		if slices.Contains(r.GivenUp, host) {
			return r.Time
		}
	}
	return time.Time{}
}

// Lineage returns the records that count for a member of a cluster: its own, and those that the clusters which it has
// replaced had by then.
func (list Records) Lineage(id string) (found Records) {
	for _, r := range slices.Backward(list) {
		if r.ClusterID == id || !found.Replaced(r.ClusterID, r.Time).IsZero() {
			found = found.With(r)
		}
	}
	return found
}

// Replaced returns when a cluster has first been replaced since a time, or the zero time.
func (list Records) Replaced(id string, since time.Time) time.Time {
	for _, r := range list {
		if slices.Contains(r.Replaces, id) && !r.Time.Before(since) {
			return r.Time
		}
	}
	return time.Time{}
}

// Completed returns a record with what a run of hactl cluster, which may be nil, knows of the recovery. It leaves out
// the IDs that name no other cluster.
func Completed(r RecoveryRecord, run *Recovery) RecoveryRecord {
	replaces := slices.Clone(r.Replaces)
	if run != nil {
		replaces = append(replaces, run.Replaces...)
		r.Began = run.Began
		r.Saved = run.Saved
		r.Listed = run.Listed
	}
	replaces = slices.DeleteFunc(replaces, func(id string) bool {
		return id == r.ClusterID || id == DefaultID || !clusterID.MatchString(id)
	})
	slices.Sort(replaces)
	r.Replaces = slices.Compact(replaces)
	return r
}
