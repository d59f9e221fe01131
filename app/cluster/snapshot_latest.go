package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
)

// Latest stands for the name of the latest snapshot that has the cluster's keys, and no data that a recovery has given up.
const Latest = "latest"

// backupsAmong returns the snapshots that Latest may name.
func backupsAmong(ctx context.Context, f *fleet.Fleet, all []StoredSnapshot) []StoredSnapshot {
	lineage, hasData := readLineage(ctx, f)
	kept := slices.DeleteFunc(slices.Clone(all), func(s StoredSnapshot) bool {
		// Without data, the records may be those of an earlier cluster on the same hosts, whose etcd had the same ID.
		isOutlived := hasData && lineage.IsOutlived(s.ClusterID, s.Time)
		isGivenUp := strings.HasPrefix(s.Name, plan.GivenUpPrefix) || lineage.HasGivenUp(s.ClusterID, s.Time)
		return s.KubernetesVersion == "" || isGivenUp || isOutlived
	})
	return slices.DeleteFunc(slices.Clone(kept), func(s StoredSnapshot) bool { return s.isStaleAmong(kept) })
}

// isStaleAmong reports whether a snapshot is from a member that was cut off, while the others have saved later writes.
func (s *StoredSnapshot) isStaleAmong(others []StoredSnapshot) bool {
	return s.WithoutQuorum && slices.ContainsFunc(others, func(other StoredSnapshot) bool {
		isSameCluster := other.ClusterID == s.ClusterID && other.CACertHash == s.CACertHash
		return isSameCluster && other.Revision > s.Revision
	})
}

// readLineage returns the records of the recoveries that have made the hosts' data. If no member has data, as with
// SQL, the last record names the cluster.
func readLineage(ctx context.Context, f *fleet.Fleet) (lineage history.Records, hasData bool) {
	var mu sync.Mutex
	var all history.Records
	var ids []string
	fleet.Each(keepers(f), func(h *fleet.Host) {
		facts, err := fleet.Ask[nodeinfo.Facts](ctx, h, "node", "facts")
		if err != nil {
			return // the list of snapshots names a host that does not answer
		}
		mu.Lock()
		defer mu.Unlock()
		if facts.Etcd.History != nil {
			all = all.With(facts.Etcd.History.Records...)
		}
		if facts.Etcd.ClusterID != "" {
			ids = append(ids, facts.Etcd.ClusterID)
		}
	})
	if len(ids) == 0 && len(all) > 0 {
		return all.Lineage(all[len(all)-1].ClusterID), false
	}
	for _, id := range ids {
		lineage = lineage.With(all.Lineage(id)...)
	}
	return lineage, len(ids) > 0
}

// isPostdated reports whether the time of a snapshot has yet to come, both here and on its host.
func isPostdated(ctx context.Context, f *fleet.Fleet, s StoredSnapshot) bool {
	if s.Time.Before(time.Now().Add(autosnapshot.Skew)) {
		return false
	}
	facts, err := fleet.Ask[nodeinfo.Facts](ctx, f.Host(s.Host), "node", "facts")
	return err != nil || s.Time.After(facts.Time.Add(autosnapshot.Skew))
}
