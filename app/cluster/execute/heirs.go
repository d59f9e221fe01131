package execute

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// bequest is a last copy on a host that leaves.
type bequest struct {
	nodeinfo.LastCopy
	from  *fleet.Host
	sum   string
	disks nodeinfo.Disks
	// head is zero unless the file is a snapshot of hactl.
	head snapshot.Head
}

func describeBequest(ctx context.Context, from *fleet.Host, last nodeinfo.LastCopy) (*bequest, error) {
	own, err := fleet.Ask[nodeinfo.Facts](ctx, from, "node", "facts", last.Path)
	if err != nil {
		return nil, err
	}
	b := &bequest{LastCopy: last, from: from, sum: own.Files[last.Path], disks: own.Disks}
	if b.sum == "" {
		why := errors.New(textfile.Foreign(strings.Join(own.Problems, "; ")))
		return nil, faults.CodeFailed.Fault("cannot read "+textfile.Foreign(last.Path), why,
			"if you do not need that file, delete it on "+from.Name)
	}
	if !last.Snapshot {
		return b, nil
	}
	const headLimit = "4096"
	beginning, err := from.Query(ctx, fleet.Call{Argv: []string{"head", "-c", headLimit, "--", last.Path}})
	line, _, _ := bytes.Cut(beginning, []byte("\n"))
	if json.Unmarshal(line, &b.head) != nil {
		b.head = snapshot.Head{}
	}
	return b, err
}

// drop deletes the file on the host that leaves.
func (b *bequest) drop(ctx context.Context) error {
	_, err := b.from.Run(ctx, fleet.Call{Argv: []string{"rm", "-f", "--", b.Path}})
	return err
}

// isExposedOn reports whether an heir would be the first to keep the file's secrets on a plain disk.
func (b *bequest) isExposedOn(h *heir) bool {
	hasPlainData := h.facts.Etcd.HasData && !h.facts.Disks.EncryptedData
	staysOnSafeDisk := h.facts.Disks.EncryptedSnapshots
	return b.disks.EncryptedSnapshots && !b.head.Encrypted && !staysOnSafeDisk && !hasPlainData
}

// heir is a host that stays, and what it says about one bequest.
type heir struct {
	*fleet.Host
	// facts are empty after an error.
	facts nodeinfo.Facts
	err   error
	// usesKeys says that the bequest is a copy of this host's file of keys for encryption at rest.
	usesKeys bool
}

// askHeirs returns the heirs in the order in which they are offered a file. Keyless snapshots go where the timer
// keeps the most, because it would delete what one host cannot keep.
func (x *executor) askHeirs(ctx context.Context, b *bequest, names []string) (heirs []*heir) {
	keyFile := path.Join(x.spec.Cluster.CertificatesDir, atrest.FileName)
	for _, h := range x.fleet.Select(names) {
		heirs = append(heirs, &heir{Host: h})
	}
	fleet.Each(heirs, func(h *heir) {
		facts, err := fleet.Ask[nodeinfo.Facts](ctx, h.Host, "node", "facts", "--room", path.Dir(b.Path), b.Path, keyFile)
		if err != nil {
			h.err = onHeir(h.Host, err)
			return
		}
		h.facts = *facts
		h.usesKeys = path.Dir(b.Path) == atrest.SavedDir && facts.Files[keyFile] == b.sum
	})
	rank := func(h *heir) int {
		switch {
		case h.facts.Files[b.Path] == b.sum: // from an interrupted run
			return 0
		case h.Role == b.from.Role:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(heirs, func(one, other *heir) int {
		if rank(one) == rank(other) && b.head.Keyless {
			return cmp.Compare(other.facts.KeylessRoom, one.facts.KeylessRoom)
		}
		return cmp.Compare(rank(one), rank(other))
	})
	return heirs
}
