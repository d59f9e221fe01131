package wipe

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// SharedKeys names the key for encryption at rest that another API server hands to joining control planes. That proves
// that the cluster keeps it without this host. It returns none if the server shows none.
func SharedKeys(ctx context.Context, files host.Files, other kube.API) []string {
	id, err := rotation.ReadIdentity(ctx, files)
	if err != nil {
		return nil
	}
	key, err := atrest.Fetch(ctx, other, id.ServiceAccount)
	if err != nil {
		return nil
	}
	return []string{key.Name()}
}

// saveReplacedKeys copies the keys for encryption at rest that lie among the secrets, as after a repair of their file.
func (t *Task) saveReplacedKeys(ctx context.Context) error {
	for _, secret := range t.Record.secrets(ctx, t.Host) {
		for _, file := range filesIn(ctx, t.Host, secret.Path) {
			if file.Size == 0 || !strings.Contains(path.Base(file.path), strings.TrimSuffix(atrest.FileName, ".yaml")) {
				continue
			}
			if err := t.saveKeysOf(ctx, file.path); err != nil {
				return fmt.Errorf("keep the keys of %s: %w", file.path, err)
			}
		}
	}
	return nil
}

func (t *Task) saveKeysOf(ctx context.Context, file string) error {
	retired, _, readable := t.Record.retiredKeys(ctx, t.Host, file)
	if !readable {
		return t.saveWhole(ctx, file)
	}
	maps.DeleteFunc(retired.Keys, func(name string, _ atrest.Key) bool { return slices.Contains(t.Record.KeysSaved, name) })
	if len(retired.Keys) == 0 {
		return nil
	}
	t.Record.KeysSaved = append(t.Record.KeysSaved, retired.Names()...)
	return atrest.Save(ctx, t.Host, atrest.HistoryName, retired.Encode())
}

// saveWhole copies a key file that was edited or is damaged, because it may have keys that exist nowhere else.
func (t *Task) saveWhole(ctx context.Context, file string) error {
	content, err := t.Host.ReadFile(ctx, file)
	hash := fmt.Sprintf("%x", sha256.Sum256(content))
	if err != nil || slices.Contains(t.Record.KeysSaved, hash) {
		return err
	}
	t.Record.KeysSaved = append(t.Record.KeysSaved, hash)
	return atrest.Save(ctx, t.Host, atrest.FileName, content)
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
