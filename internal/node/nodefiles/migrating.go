package nodefiles

import (
	"context"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// Migrating reports whether a migration to etcd has copied this node's data, and has not ended.
func Migrating(ctx context.Context, files host.Files) bool {
	return Any(ctx, files, state.KineBeforeMigration) && !Any(ctx, files, KineSettings)
}
