package member

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// checkDataStays refuses a new manifest that would take etcd away from the data that the current
// one uses, as after a restore into another directory.
func (t *Task) checkDataStays(ctx context.Context) error {
	current, _ := membership.ReadFlags(ctx, t.Files, t.Dir) // a broken manifest may be replaced
	if current == nil || !nodefiles.Any(ctx, t.Files, current.LogDir("")) {
		return nil
	}
	pod, err := t.pod(etcd.Initial{}).Patched()
	if err != nil {
		return err
	}
	from, to, moves := current.DataMoves(membership.PodFlags(pod))
	if !moves {
		return nil
	}
	manifest := staticpod.Path(t.Dir, Name)
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd keeps its data in %s, and would be started on %s", from, to),
		errors.New("it would find old data there, or none"),
		"to keep the directory: hactl diff --adopt "+manifest,
		"to move the data: remove "+manifest+", wait until etcd has stopped, move the directory, and run the same command again")
}
