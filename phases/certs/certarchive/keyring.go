package certarchive

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
)

// keyrings returns the names of the files with the keys for encryption at rest, which a cluster may lack.
func keyrings() []string { return []string{atrest.FileName, atrest.HistoryName} }

// isKeyring reports whether a name is one of those, in a layout that can have them.
func (l Layout) isKeyring(name string) bool {
	return l.purpose == "" && slices.Contains(keyrings(), name)
}

// Names lists the bundle's files besides the Extras: those of the layout in its order, then the keyrings.
func (b *Bundle) Names() []string {
	return slices.DeleteFunc(append(b.Layout.Names(), keyrings()...), func(name string) bool { return !b.Files.has(name) })
}

// readKeyrings adds the keys without which the certificates would not bring back a cluster from its datastore.
func (t *Export) readKeyrings(ctx context.Context, b *Bundle) error {
	for _, name := range keyrings() {
		if err := t.read(ctx, b, name); err != nil {
			return err
		}
	}
	file := atrest.File(t.Cluster)
	if b.Files.has(atrest.FileName) || !atrest.IsUsed(t.Cluster, file) {
		return nil
	}
	return &faults.Fault{
		What:  file + " is missing, and the cluster's Secrets are encrypted with it",
		Fixes: faults.Words(b.Layout.exportFixes()[:1]...),
	}
}
