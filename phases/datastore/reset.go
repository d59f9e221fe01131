package datastore

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// ResetPhase stops kine and removes its settings. It moves the data of SQLite aside, and
// leaves that of a database server alone. The API server must have ended.
func ResetPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "datastore", Title: "disconnect from the datastore",
		Writes: []string{unitFile + " (removed)", nodefiles.KineSettings + " (removed)", nodefiles.SQLiteFile + " (moved to " + nodefiles.SQLiteDir + "/backup-TIME)"},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			return workflow.DoneIf(!Installed(ctx, t.Host), nil)
		},
		Apply: func(ctx context.Context, t *Task) error {
			kind, err := nodefiles.Datastore(ctx, t.Host)
			if err := errors.Join(err, t.remove(ctx),
				t.Host.RemoveAll(ctx, state.KineBeforeMigration, nodefiles.MigrationDir)); err != nil {
				return err
			}
			if kind != config.SQLite {
				t.Server = kind
			}
			return t.setAside(ctx)
		},
	}
}

// setAside moves the data of SQLite within its directory, which may be a disk of its own. What
// was written last may be in a file next to the database.
func (t *Task) setAside(ctx context.Context) error {
	if !nodefiles.Any(ctx, t.Host, nodefiles.SQLiteFile) {
		return nil
	}
	const prefix = "backup-"
	backup := path.Join(nodefiles.SQLiteDir, prefix+t.Now().UTC().Format("20060102-150405"))
	info, err := t.Host.Stat(ctx, nodefiles.SQLiteDir)
	if err != nil {
		return err
	}
	for _, name := range info.Names { // an interrupted reset may have moved a part
		dir := path.Join(nodefiles.SQLiteDir, name)
		if strings.HasPrefix(name, prefix) && !nodefiles.Any(ctx, t.Host, path.Join(dir, path.Base(nodefiles.SQLiteFile))) {
			backup = dir
		}
	}
	if err := t.Host.Mkdir(ctx, backup, 0o700); err != nil {
		return err
	}
	for _, suffix := range []string{"-shm", "-wal", ""} {
		err := t.Host.Rename(ctx, nodefiles.SQLiteFile+suffix, path.Join(backup, path.Base(nodefiles.SQLiteFile)+suffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	t.Backup = backup
	return nil
}

// Installed reports whether there is something for ResetPhase to remove.
func Installed(ctx context.Context, files host.Files) bool {
	return nodefiles.Any(ctx, files, unitFile, nodefiles.KineSettings, state.KineBeforeMigration, nodefiles.SQLiteFile)
}
