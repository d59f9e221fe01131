package remote

import "errors"

// RecordSize is the length of a host's record of the last run, in bytes. Each record is padded to it and written in
// place, so that a full disk can take the next one.
const RecordSize = 1024

// ErrFenced means that a host has done nothing, because its record is not one that the Fence accepts.
var ErrFenced = errors.New("the host has refused the change")

// Fence is the condition on which a host accepts a change. The host checks it by itself, because the operator's
// machine can stand still for any time between its own check and the change.
type Fence struct {
	// File has the record of the last run that has changed the cluster.
	File string
	// Spare is in memory. It has the record instead while File cannot be written.
	Spare string
	// Run is the ID of this run, which only its own records contain.
	Run string
	// Found is the SHA-256 of the record that this run has found at its start. A missing file is an empty record.
	Found string
	// Record is a line that replaces an accepted record, unless it is empty.
	Record string
}
