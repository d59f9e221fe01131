package plan

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

const (
	snapshotPath  = history.RecoverySnapshot
	allowDataLoss = "--allow-data-loss"
)

// Snapshot is a snapshot to recover from.
type Snapshot struct {
	// File is a local file, or the name of a stored snapshot.
	File string
	// KeyFlag is the flag of hactl recover that reads Key; "" for a snapshot that is not encrypted.
	KeyFlag string
	Key     []byte
	// KeyFile is where Key comes from, "" if it was typed. Advice names it.
	KeyFile string
	// AskPassphrase is called if the snapshot has a passphrase and there is no Key. It may be nil.
	AskPassphrase func() (config.Secret, error)
	// Pins are hashes of which the CA in the snapshot must have one; none means any.
	Pins []string
	// OtherCluster lets it replace another cluster than its own.
	OtherCluster bool
	// SHA256 is the digest of File. Recover of package cluster sets it.
	SHA256 string
	// Stored is nil for a local file. It is empty for the snapshot of an unfinished recovery that no host has any more.
	Stored *Place

	// head is zero if the file has none; see Describe. replacesData says that it may replace the data of the hosts.
	head         snapshot.Head
	replacesData bool
	// settings is the configuration of the saved cluster, nil if it is not known; see WithSettings.
	settings *config.Cluster
	// fileKey opens only this snapshot; see Unlock.
	fileKey []byte
}

// Describe adds what the beginning of its file says to a snapshot, which no host has verified yet.
func Describe(from Snapshot, beginning []byte) Snapshot {
	line, _, _ := bytes.Cut(beginning, []byte("\n"))
	if json.Unmarshal(line, &from.head) != nil { // as in a file of etcdctl
		from.head = snapshot.Head{}
	}
	return from
}

// IsPlain reports whether Describe has found that a snapshot is not encrypted.
func IsPlain(from Snapshot) bool { return from.head.Format != 0 && !from.head.Encrypted }

// ReplacingData returns a snapshot that may replace data which the hosts still have.
func ReplacingData(from Snapshot) Snapshot {
	from.replacesData = true
	return from
}

// mark returns the content of UncheckedFile by which a repeated run knows the same recovery.
func (from Snapshot) mark() string {
	const mark = "hactl cluster recover will check this node.\n"
	if from.File == "" {
		return mark
	}
	return mark + "It restores the snapshot with the SHA-256 " + from.SHA256 + ".\n"
}

// loss says what a snapshot lacks, by the clock of a host.
func (from Snapshot) loss(now time.Time) string {
	if from.head.Time.IsZero() {
		return "everything that was written after the snapshot is lost"
	}
	return fmt.Sprintf("the snapshot is %s old, and everything that was written after %s is lost",
		duration.HumanDuration(max(now.Sub(from.head.Time), 0)), from.head.Time.UTC().Format(time.RFC3339))
}

// arguments returns those with which hactl cluster recover restores the snapshot.
func (from Snapshot) arguments() []string {
	args := []string{"--snapshot", from.File}
	if from.KeyFile != "" {
		args = append(args, from.KeyFlag, from.KeyFile)
	}
	for _, pin := range from.Pins {
		args = append(args, "--ca-cert-hash", pin)
	}
	if from.OtherCluster {
		args = append(args, "--allow-other-cluster")
	}
	if from.replacesData {
		args = append(args, allowDataLoss)
	}
	return args
}
