package cleanup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"

	"github.com/hactl/hactl/phases/shared/atrest"
)

// saveKeys copies the keys for encryption at rest, because the data outlives a reset: it is
// moved aside, or is on other hosts. Left in place, they would become those of the next cluster.
func (t *Task) saveKeys(ctx context.Context, f *found) error {
	for _, file := range f.certs {
		name := path.Base(file)
		if name != atrest.FileName && name != atrest.HistoryName {
			continue
		}
		data, err := t.Host.ReadFile(ctx, file)
		if err == nil {
			err = t.Host.WriteFile(ctx, fmt.Sprintf("%s/%.8x-%s", atrest.SavedDir, sha256.Sum256(data), name), data, 0o600)
		}
		if err != nil {
			return fmt.Errorf("keep a copy of %s: %w", file, err)
		}
	}
	return nil
}
