package etcd

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/health"
)

// SnapshotState returns the latest snapshot of the cluster, nil if none is scheduled. Where the user has a schedule
// with a key, keyless snapshots do not count: they would hide its failure.
func SnapshotState(ctx context.Context, m *app.Machine, api kube.API) *health.Snapshots {
	record, err := autosnapshot.ReadRecord(ctx, api)
	if err != nil {
		return nil // status shows that the API server does not answer
	}
	own := autosnapshot.Setup{Host: m.Host}
	hasTimer := own.Recorded(ctx)
	hasKey := hasTimer && !own.Keyless || len(record.OfKind(false)) > 0
	record = record.OfKind(!hasKey)
	node, latest := record.Latest(m.Now())
	every := latest.Every
	if hasTimer && own.Keyless != hasKey {
		every = own.Every
	}
	if every == 0 && !hasKey { // no host has been able to save one
		for _, e := range record {
			every = max(every, e.Every)
		}
	}
	if every == 0 {
		return nil
	}
	s := &health.Snapshots{EverySeconds: int64(every.Seconds()), Keyless: !hasKey}
	if node != "" {
		s.Node, s.Latest = node, &latest.Time
	}
	if node, latest := record.LatestVerified(m.Now()); node != "" {
		s.VerifiedOn, s.Verified, s.Problem = node, &latest.Verified, latest.Problem
	}
	for _, name := range slices.Sorted(maps.Keys(record)) {
		e := record[name]
		if e.Hindrance != "" && s.Hindrance == "" {
			s.HinderedOn = name
			s.Hindrance = e.Hindrance
		}
	}
	// The record outlasts timers that are turned off, and a host can see only its own timer.
	if names, err := m.Names(ctx); err == nil && s.Keyless && s.Hindrance == "" && isTurnedOff(ctx, m) {
		s.HinderedOn = names[0]
		s.Hindrance = "its timer is turned off"
	}
	hasHadTime := func(e autosnapshot.Entry) bool { return m.Now().Sub(e.Since) > firstRunLimit }
	s.AwaitsFirst = s.Keyless && node == "" && len(record) > 0 && !slices.ContainsFunc(slices.Collect(maps.Values(record)), hasHadTime)
	return s
}

func isTurnedOff(ctx context.Context, m *app.Machine) bool {
	isDeclined := unasked.State(ctx, m.Host, defaults.Snapshots) == nodeinfo.DefaultDeclined
	return isDeclined || slices.Contains(unasked.TurnedOff(ctx, m.Host), defaults.Snapshots.Timer)
}

// firstRunLimit is how long after its installation a timer has certainly ended a run.
const firstRunLimit = 3 * time.Hour
