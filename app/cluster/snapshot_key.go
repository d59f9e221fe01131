package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// unlockLocal describes a file of this machine, and prepares the key with which a host opens it.
func unlockLocal(from Snapshot) (Snapshot, error) {
	f, err := os.Open(from.File)
	if err != nil {
		return from, fmt.Errorf("read the snapshot: %w", err)
	}
	defer func() { _ = f.Close() }()
	head, err := io.ReadAll(io.LimitReader(f, plan.SnapshotHead))
	if err != nil {
		return from, fmt.Errorf("read the snapshot: %w", err)
	}
	return unlock(from, head)
}

// unlockOn is unlockLocal for a file of a host. It reads none of the data of a plain snapshot.
func unlockOn(ctx context.Context, h *fleet.Host, file string, from Snapshot) (Snapshot, error) {
	head, err := h.Query(ctx, fleet.Call{Argv: []string{"head", "-n", "1", "--", file}})
	if err != nil {
		return from, failure.On(h.Name, err)
	}
	from = plan.Describe(from, head)
	if plan.IsPlain(from) && from.KeyFlag != "" { // anyone who can write where the snapshots are could have made it
		return from, faults.CodeUnsafe.Fault(from.File+" is not encrypted, although a key to open it is given", nil,
			"if it was saved without encryption, leave out "+from.KeyFlag, "if not, use another snapshot: hactl cluster snapshot list")
	}
	if plan.IsPlain(from) {
		return from, nil
	}
	head, err = h.Query(ctx, fleet.Call{Argv: []string{"head", "-c", strconv.Itoa(plan.SnapshotHead), "--", file}})
	if err != nil {
		return from, failure.On(h.Name, err)
	}
	return unlock(from, head)
}

// unlock is unlockLocal for the beginning of a file.
func unlock(from Snapshot, head []byte) (Snapshot, error) {
	from = plan.Describe(from, head)
	_, content, _ := bytes.Cut(head, []byte("\n"))
	hasPassphrase := bytes.HasPrefix(content, []byte("age-encryption.org/v1\n-> scrypt "))
	switch {
	case plan.NeedsUnlock(from):
		return plan.Unlock(from, head)
	case hasPassphrase && from.KeyFlag == "" && from.AskPassphrase != nil:
		passphrase, err := from.AskPassphrase()
		return usingPassphrase(from, passphrase), err
	}
	return from, nil
}

func usingPassphrase(from Snapshot, passphrase config.Secret) Snapshot {
	from.KeyFlag = "--passphrase-file"
	from.Key = []byte(passphrase.Reveal() + "\n")
	return from
}
