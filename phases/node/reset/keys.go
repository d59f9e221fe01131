package reset

import (
	"context"
	"fmt"
	"path"

	"github.com/hactl/hactl/internal/controlplane/atrest"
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
			err = atrest.Save(ctx, t.Host, name, data)
		}
		if err != nil {
			return fmt.Errorf("keep a copy of %s: %w", file, err)
		}
	}
	return nil
}
