package history

import "time"

// The files of recoveries, on control planes and etcd hosts. A reset keeps them.
const (
	// RecoveryFile has a Recovery, from its first stop until the members have rejoined.
	RecoveryFile = "/var/lib/hactl/recovering.json"
	// HistoryFile has the Records of a History.
	HistoryFile = "/var/lib/hactl/recoveries.json"
	// RecoverySnapshot is where hactl cluster puts the snapshot of a Recovery.
	RecoverySnapshot = "/var/lib/hactl/recover.snapshot"
	// HeldSnapshot is a further name of the stored snapshot of a Recovery, which no pruning removes.
	HeldSnapshot = "/var/lib/hactl/recovering.snapshot"
)

// RecoveryKind says what a recovery starts from.
type RecoveryKind string

// The kinds of recovery.
const (
	LostQuorum   RecoveryKind = "lost-quorum"
	LostData     RecoveryKind = "lost-data"
	LostDatabase RecoveryKind = "lost-database"
	EndOfSplit   RecoveryKind = "split"
	GoingBack    RecoveryKind = "going-back"
	// Rollback abandons GoingBack.
	Rollback RecoveryKind = "rollback"
)

// Recovery is what the operator has chosen with hactl cluster recover.
type Recovery struct {
	Kind RecoveryKind `json:"kind"`
	// Began tells it from other recoveries. A run that continues it keeps this time.
	Began time.Time `json:"began"`
	// Lead has the chosen data, or gets it. Hosts have RecoveryFile before anything stops, and until it has ended.
	Lead  string   `json:"lead"`
	Hosts []string `json:"hosts"`
	// Replaces has the IDs of the etcd clusters that were on the hosts, and Voters is how many members etcd had.
	Replaces []string `json:"replaces,omitempty"`
	Voters   int      `json:"voters,omitempty"`
	// Before is the ID of the cluster that was in use, which a rollback resumes. It is empty if that was in doubt.
	Before string `json:"before,omitempty"`
	// Made is the ID of its result, if a release without records has begun it and has come that far.
	Made string `json:"made,omitempty"`
	// Snapshot is the SHA-256 of the file that it restores. Arguments name that file, and the file of its key.
	Snapshot  string   `json:"snapshot,omitempty"`
	Arguments []string `json:"arguments,omitempty"`
	// Stored is the name of that file if it is a stored snapshot.
	Stored string `json:"stored,omitempty"`
	// Saved names the stored snapshots with the data that it gives up.
	Saved []string `json:"saved,omitempty"`
	// Listed names all hosts of etcd in the cluster's file, whether or not they answer.
	Listed []string `json:"listed,omitempty"`
}

// History is what a host knows of the origin of its etcd cluster.
type History struct {
	// Records has the oldest first.
	Records []RecoveryRecord `json:"records,omitempty"`
	// Damaged says that the records cannot be read.
	Damaged bool `json:"damaged,omitempty"`
	// Traces says that a recovery seems to have made the cluster, whether or not it has left a record.
	Traces bool `json:"traces,omitempty"`
}

// RecoveryRecord says that an etcd cluster has taken the place of others. It is written before that cluster
// starts, so it counts only on a host whose member has its ClusterID, or the ID of one of its successors.
type RecoveryRecord struct {
	// ClusterID and Replaces are in hexadecimal.
	ClusterID string    `json:"clusterID"`
	Replaces  []string  `json:"replaces,omitempty"`
	Time      time.Time `json:"time"`
	// Member names the member whose data it has. Otherwise, Snapshot is the SHA-256 that ends the restored archive.
	Member   string `json:"member,omitempty"`
	Snapshot string `json:"snapshot,omitempty"`
	// SnapshotTime is when that archive was saved, zero in the records of earlier releases.
	SnapshotTime time.Time `json:"snapshotTime,omitzero"`
	// Began, Saved and Listed come from the Recovery, if it was one of hactl cluster.
	Began  time.Time `json:"began,omitzero"`
	Saved  []string  `json:"saved,omitempty"`
	Listed []string  `json:"listed,omitempty"`
	// GivenUp names the hosts without which the operator has let the cluster go on. Such a record is not of a recovery:
	// it replaces whatever cluster those hosts had by then.
	GivenUp []string `json:"givenUp,omitempty"`
}
