package wipe

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/shared/atrest"
)

// saveReplacedKeys copies the keys for encryption at rest that lie among the secrets, as after a repair of their file.
func (t *Task) saveReplacedKeys(ctx context.Context) error {
	for _, secret := range t.Record.secrets(ctx, t.Host) {
		for _, file := range filesIn(ctx, t.Host, secret.Path) {
			if !strings.Contains(path.Base(file.path), strings.TrimSuffix(atrest.FileName, ".yaml")) {
				continue
			}
			retired, _, readable := t.Record.retiredKeys(ctx, t.Host, file.path)
			maps.DeleteFunc(retired.Keys, func(name string, _ atrest.Key) bool { return slices.Contains(t.Record.KeysSaved, name) })
			if !readable || len(retired.Keys) == 0 {
				continue
			}
			if err := atrest.Save(ctx, t.Host, atrest.HistoryName, retired.Encode()); err != nil {
				return fmt.Errorf("keep the keys of %s: %w", file.path, err)
			}
			t.Record.KeysSaved = append(t.Record.KeysSaved, retired.Names()...)
		}
	}
	return nil
}

// retiredKeys returns the keys of a file that the cluster no longer uses, and whether the file has others too.
func (r *Record) retiredKeys(ctx context.Context, files host.Files, file string) (_ atrest.Keyring, hasOthers, readable bool) {
	ring, err := atrest.Read(ctx, files, file)
	if err != nil {
		return ring, false, false
	}
	retired := atrest.NewKeyring()
	maps.Copy(retired.Keys, ring.Keys)
	maps.DeleteFunc(retired.Keys, func(name string, _ atrest.Key) bool { return slices.Contains(r.KeysInUse, name) })
	return retired, len(retired.Keys) < len(ring.Keys), true
}

// dropKeysInUse leaves only the retired keys among those that resets have saved.
func (t *Task) dropKeysInUse(ctx context.Context) error {
	for _, file := range filesIn(ctx, t.Host, atrest.SavedDir) {
		retired, hasOthers, readable := t.Record.retiredKeys(ctx, t.Host, file.path)
		if !readable || !hasOthers && len(retired.Keys) > 0 {
			continue
		}
		if len(retired.Keys) > 0 {
			if err := atrest.Save(ctx, t.Host, atrest.HistoryName, retired.Encode()); err != nil {
				return fmt.Errorf("keep the retired keys of %s: %w", file.path, err)
			}
		}
		if err := t.delete(ctx, file.path, file.path); err != nil {
			return err
		}
	}
	return nil
}
