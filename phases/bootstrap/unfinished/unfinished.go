// Package unfinished marks a node whose first init or join has not succeeded yet. Its files
// cannot show that, because the last phases only change the cluster. No phase reads the mark.
package unfinished

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// file is in the kubelet's directory, which every reset empties.
const file = state.CreationFile

// Role returns what the unfinished run was making, "" if there is none.
func Role(ctx context.Context, files host.Files) (nodeinfo.Role, error) {
	data, err := nodefiles.ReadIfExists(ctx, files, file)
	return nodeinfo.Role(strings.TrimSpace(string(data))), err
}

// Mark returns the list with a phase journal that sets the mark before it writes the first journal.
func Mark[S any](list []workflow.Phase[S], files host.Files, role nodeinfo.Role) []workflow.Phase[S] {
	list = slices.Clone(list)
	for i, p := range list {
		if p.Name != "journal" {
			continue
		}
		list[i].Apply = func(ctx context.Context, s *S) error {
			if !nodefiles.Any(ctx, files, nodefiles.JournalPath) {
				if err := files.WriteFile(ctx, file, []byte(role+"\n"), 0o600); err != nil {
					return err
				}
			}
			return p.Apply(ctx, s)
		}
	}
	return list
}

// Clear removes the mark. It is not part of the list, whose failure would roll back a join.
func Clear(ctx context.Context, files host.Files) error {
	ctx = context.WithoutCancel(ctx)
	if !nodefiles.Any(ctx, files, file) {
		return nil
	}
	if err := files.Remove(ctx, file); err != nil {
		return &faults.PhaseError{Phase: "journal", Err: err}
	}
	return nil
}
