package recovery

import (
	"context"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// LoadPhase takes the place of RestorePhase for a database behind kine, which must be running.
func LoadPhase() workflow.Phase[Snapshot] {
	return workflow.Phase[Snapshot]{
		Name: "restore-datastore", Title: "write the snapshot into the empty database", Skip: RestorePhase().Skip,
		Observe: func(ctx context.Context, t *Snapshot) (workflow.State, error) {
			return workflow.DoneIf(t.written || t.loaded(ctx), nil)
		},
		Apply: func(ctx context.Context, t *Snapshot) error {
			err := t.Host.WriteFile(ctx, t.mark(), []byte(t.ID), 0o600)
			if err != nil {
				return err
			}
			err = t.Load(ctx)
			t.written = err == nil
			return err
		},
	}
}

// loaded reports whether the database is in use: the API server gets its manifest only after the load.
func (t *Snapshot) loaded(ctx context.Context) bool {
	return t.Load != nil && nodefiles.Any(ctx, t.Host, staticpod.Path(config.ManifestsDir, roster.APIServer))
}
