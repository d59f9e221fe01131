package observe

import (
	"context"
	"regexp"
	"slices"
	"sync"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// storedName matches the names that are safe to show, and to use on this machine.
var storedName = regexp.MustCompile(`^\w[\w.+=-]{0,200}$`)

// StoredSnapshot is one that a host has, or reaches in a bucket.
type StoredSnapshot struct {
	snapshot.Stored
	Host, Directory string
}

// Snapshots returns those that the timers, upgrades and recoveries have saved, in no order. It adds its errors to problems.
func Snapshots(ctx context.Context, hosts []*fleet.Host, s *spec.Spec, problems *failure.List) (list []StoredSnapshot) {
	var mu sync.Mutex
	ask := func(h *fleet.Host, dir string) error {
		args := append([]string{"etcd", "snapshot", "list", "--directory=" + dir}, s.Snapshots.BucketFlags(dir)...)
		answer, err := fleet.Ask[struct{ Snapshots []snapshot.Stored }](ctx, h, args...)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, stored := range answer.Snapshots {
			if storedName.MatchString(stored.Name) {
				list = append(list, StoredSnapshot{Stored: stored, Host: h.Name, Directory: dir})
			}
		}
		return nil
	}
	own := s.Snapshots.Directory()
	isBucket := len(s.Snapshots.BucketFlags(own)) > 0
	fleet.Each(hosts, func(h *fleet.Host) {
		problems.Add(h.Name, ask(h, snapshot.Dir))
		if own != snapshot.Dir && !isBucket {
			problems.Add(h.Name, ask(h, own))
		}
	})
	if !isBucket || len(hosts) == 0 {
		return list
	}
	// All hosts see the same bucket, but a reinstalled one lacks its credentials.
	err := ask(hosts[0], own)
	if err != nil && !slices.ContainsFunc(hosts[1:], func(h *fleet.Host) bool { return ask(h, own) == nil }) {
		problems.Add(hosts[0].Name, err)
	}
	return list
}
