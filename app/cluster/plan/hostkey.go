package plan

import (
	"bytes"
	"errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
)

const identityFlag = "--identity"

// SnapshotHead is how many bytes from the beginning of a snapshot Unlock needs. They hold its first line,
// and the header of age with hundreds of recipients.
const SnapshotHead = 1 << 20

// HostKey returns the flags and the input with which a host opens a snapshot. That is never the
// operator's private key, which may also open all other snapshots, and log in to all hosts.
func HostKey(from Snapshot) (flags []string, input []byte) {
	switch from.KeyFlag {
	case "":
		return nil, nil
	case identityFlag:
		return []string{identityFlag, "-"}, from.fileKey
	}
	return []string{from.KeyFlag, "-"}, from.Key
}

// NeedsUnlock reports whether HostKey has nothing to give before Unlock.
func NeedsUnlock(from Snapshot) bool { return from.KeyFlag == identityFlag }

// Unlock derives the key of one snapshot from the operator's private key and the snapshot's beginning.
func Unlock(from Snapshot, head []byte) (Snapshot, error) {
	_, encrypted, _ := bytes.Cut(head, []byte("\n"))
	key, err := sealed.Key{Identities: []config.Secret{config.Secret(from.Key)}}.FileKey(bytes.NewReader(encrypted))
	switch {
	case errors.Is(err, sealed.ErrWrongIdentity):
		return from, faults.CodeUsage.Fault(from.File+" cannot be opened", err,
			"give the private key of one of its recipients: --identity FILE", "if it has a passphrase: --passphrase-file FILE")
	case errors.Is(err, sealed.ErrDamaged):
		return from, faults.CodeUnsafe.Fault(from.File+" is damaged or not encrypted, although a key to open it is given", nil,
			"if you saved it without encryption, leave out --identity", "if not, use another snapshot: hactl cluster snapshot list")
	}
	from.fileKey = []byte(key.Reveal())
	return from, err
}
