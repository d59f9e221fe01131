// Package claim decides whether a run of init or join may begin on this node,
// and notes in the node's journal what the run is about to make of it.
package claim

import (
	"bytes"
	"context"
	"errors"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Journal is what JournalPhase works from.
type Journal struct {
	Files host.Files
	// Record is what the run would leave behind.
	Record nodefiles.Record
}

// JournalPhase is hidden phase journal: the record is written before anything
// else changes. The claim has compared it with an earlier one.
func JournalPhase() workflow.Phase[Journal] {
	return workflow.Phase[Journal]{
		Name: "journal", Title: "record the configuration", Hidden: true, Writes: []string{nodefiles.JournalPath},
		Worker: true,
		Skip: func(t *Journal) string {
			if t.Record.Use == "" {
				return "only a whole run has a configuration to note"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Journal) (workflow.State, error) {
			live, err := nodefiles.ReadIfExists(ctx, t.Files, nodefiles.JournalPath)
			want, encodeErr := t.Record.Encode()
			return workflow.DoneIf(bytes.Equal(live, want), errors.Join(err, encodeErr))
		},
		Apply: func(ctx context.Context, t *Journal) error {
			return nodefiles.WriteJournal(ctx, t.Files, t.Record)
		},
	}
}
