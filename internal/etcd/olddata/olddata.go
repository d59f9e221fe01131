// Package olddata finds the data of etcd that resets and recoveries have moved aside on a machine.
package olddata

import (
	"context"
	"path"
	"strings"

	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// ClusterIDs returns the ID in each copy that lies in a data directory, or beside it. It leaves out what it cannot read.
func ClusterIDs(ctx context.Context, files host.Files, dataDir string) (ids []string) {
	for _, prefix := range []string{path.Join(dataDir, "backup-"), path.Clean(dataDir) + "-backup-"} {
		dir, _ := files.Stat(ctx, path.Dir(prefix))
		for _, name := range dir.Names {
			if !strings.HasPrefix(name, path.Base(prefix)) {
				continue
			}
			if owner, _, _ := membership.ReadOwner(ctx, files, nodefiles.WAL(path.Join(path.Dir(prefix), name))); owner != nil {
				ids = append(ids, history.FormatID(owner.Cluster))
			}
		}
	}
	return ids
}
