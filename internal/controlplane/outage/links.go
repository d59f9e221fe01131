package outage

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/etcd"
)

const (
	// relink is how long a member that has just started may take to connect to the others.
	relink = 500 * time.Millisecond
	// window is a little longer than the time between two probes of a peer that does not answer.
	window = 5300 * time.Millisecond
	// windows is in how many of those a peer that has only restarted, or that answers, is never probed.
	windows = 3
)

// links has the peers of each member that has told them.
type links map[uint64][]etcd.Peer

func askLinks(ctx context.Context, cluster etcd.Reporter, report etcd.Report) links {
	found := links{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range report.Members {
		if m.Err != nil || m.Learner {
			continue
		}
		asking.Go(func() {
			peers, err := etcd.PeersOf(ctx, cluster, m.Member)
			if err != nil {
				return // its peers speak for it
			}
			mu.Lock()
			defer mu.Unlock()
			found[m.ID] = slices.DeleteFunc(peers, func(p etcd.Peer) bool { return !report.Answers(p.ID) })
		})
	}
	asking.Wait()
	return found
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Glance adds the links that etcd reports to a report. A link whose packets are dropped still counts for some
// minutes; see Watch. The cluster may be nil.
func Glance(ctx context.Context, cluster etcd.Reporter, report etcd.Report) Etcd {
	seen := Etcd{Report: report}
	if voters, _ := report.Voters(); voters < 2 {
		return seen
	}
	seen.links = askLinks(ctx, cluster, report)
	if len(seen.Picture("", nil).BrokenLinks()) > 0 && pause(ctx, relink) {
		maps.Copy(seen.links, askLinks(ctx, cluster, report))
	}
	return seen
}

// Watch takes out the links that etcd reports although its probes on them keep failing. That takes no time if
// each member has probed all its peers equally often, and otherwise 5 to 16 seconds.
func (e Etcd) Watch(ctx context.Context, cluster etcd.Reporter) {
	if !e.links.areUneven() {
		return
	}
	failing := maps.Clone(e.links)
	for range windows {
		if len(failing) < 2 || !pause(ctx, window) { // a broken link has two ends
			return
		}
		failing = askLinks(ctx, cluster, e.Report).probedSince(failing)
	}
	for id, peers := range failing {
		e.links[id] = slices.DeleteFunc(e.links[id], func(p etcd.Peer) bool { return hasPeer(peers, p.ID) })
	}
}

func hasPeer(peers []etcd.Peer, id uint64) bool {
	return slices.ContainsFunc(peers, func(p etcd.Peer) bool { return p.ID == id })
}

func (l links) areUneven() bool {
	for _, peers := range l {
		if slices.ContainsFunc(peers, func(p etcd.Peer) bool { return p.Probes != peers[0].Probes }) {
			return true
		}
	}
	return false
}

// probedSince returns those of the earlier links on which both ends have probed since.
func (l links) probedSince(earlier links) links {
	hasProbed := func(from, to uint64) bool {
		return slices.ContainsFunc(l[from], func(now etcd.Peer) bool {
			return now.ID == to && slices.ContainsFunc(earlier[from], func(p etcd.Peer) bool { return p.ID == to && p.Probes < now.Probes })
		})
	}
	probed := links{}
	for id, peers := range l {
		for _, p := range peers {
			if hasProbed(id, p.ID) && hasProbed(p.ID, id) {
				probed[id] = append(probed[id], p)
			}
		}
	}
	return probed
}
