package podcheck

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health/check"
)

const (
	// changesLimit is how long hosts may take to say what has changed.
	changesLimit = 20 * time.Second
	// rememberLimit is how long they may take to record it.
	rememberLimit = time.Minute
	// mostPeers is with how many working hosts one without a record is compared.
	mostPeers = 3
)

// Reports are the answers of hactl node changes, by host.
type Reports map[string]*machinestate.Report

// ask leaves out a host that fails, which only costs its comparison.
func ask(ctx context.Context, hosts []*fleet.Host, flags ...string) Reports {
	ctx, cancel := context.WithTimeout(ctx, changesLimit)
	defer cancel()
	var mu sync.Mutex
	reports := Reports{}
	fleet.Each(hosts, func(h *fleet.Host) {
		r, err := fleet.Ask[machinestate.Report](ctx, h, append([]string{"node", "changes"}, flags...)...)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			reports[h.Name] = r
		}
	})
	return reports
}

// Trouble is a failure whose cause may be on a machine.
type Trouble struct {
	// Hosts are those on which it shows, the most likely first.
	Hosts   []string
	Symptom machinestate.Symptom
	// WithoutFiles leaves out the changed lines of files, which the caller shows.
	WithoutFiles bool
}

// Changes returns a note for each host in trouble, and for each other one with a change that may be the cause.
// In a large cluster, it asks only some.
func Changes(ctx context.Context, f *fleet.Fleet, t Trouble) (notes []string, _ Reports) {
	rank := func(h *fleet.Host) int {
		if i := slices.Index(t.Hosts, h.Name); i >= 0 {
			return i
		}
		if h.Role.Untrusted() {
			return len(t.Hosts) + 1
		}
		return len(t.Hosts) // all nodes depend on it
	}
	hosts := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool { return h.Absent })
	slices.SortStableFunc(hosts, func(a, b *fleet.Host) int { return rank(a) - rank(b) })
	asked := hosts[:min(len(hosts), report.Most)]
	reports := ask(ctx, asked)
	beside := t.besideOthers(ctx, hosts, reports)
	for _, h := range asked {
		if reports[h.Name] == nil {
			continue
		}
		r := *reports[h.Name]
		if t.WithoutFiles && len(r.Files) > 0 {
			if r.Files, r.Earlier = nil, nil; !r.Differs() {
				continue
			}
		}
		text := r.Summary(t.Symptom)
		switch {
		case beside[h.Name] != "":
			text = beside[h.Name]
		case !slices.Contains(t.Hosts, h.Name) && len(r.Files)+len(machinestate.Likely(r.Changes)) == 0:
			continue
		}
		if text != "" {
			notes = append(notes, h.Name+": "+text)
		}
	}
	return notes, reports
}

// besideOthers compares the first hosts in trouble that have no record with others of their kind.
func (t Trouble) besideOthers(ctx context.Context, hosts []*fleet.Host, reports Reports) map[string]string {
	peers := map[*fleet.Host][]*fleet.Host{}
	asked := map[*fleet.Host]bool{}
	for _, h := range hosts {
		if r := reports[h.Name]; r == nil || !r.Since.IsZero() || !slices.Contains(t.Hosts, h.Name) || len(peers) == mostPeers {
			continue
		}
		peers[h], asked[h] = t.peersOf(h, hosts), true
		for _, peer := range peers[h] {
			asked[peer] = true
		}
	}
	states, texts := ask(ctx, slices.Collect(maps.Keys(asked)), "--state"), map[string]string{}
	for h, list := range peers {
		var names []string
		var working []machinestate.State
		for _, peer := range list {
			if r := states[peer.Name]; r != nil && len(r.State) > 0 {
				names, working = append(names, peer.Name), append(working, r.State)
			}
		}
		if own := states[h.Name]; own != nil && len(working) > 0 {
			if t.WithoutFiles {
				own.Files = nil
			}
			texts[h.Name] = own.SummaryBeside(strings.Join(names, ", "), working, t.Symptom)
		}
	}
	return texts
}

// peersOf prefers working hosts of the same role, then any working node. A broken path shows at both ends, so
// last it takes a node that is less likely at fault.
func (t Trouble) peersOf(h *fleet.Host, hosts []*fleet.Host) []*fleet.Host {
	works := func(other *fleet.Host) bool { return !slices.Contains(t.Hosts, other.Name) }
	areNodes := func(other *fleet.Host) bool { return h.Role.IsNode() && other.Role.IsNode() }
	for _, fits := range []func(*fleet.Host) bool{
		func(other *fleet.Host) bool { return works(other) && other.Role == h.Role },
		func(other *fleet.Host) bool { return works(other) && areNodes(other) },
		func(other *fleet.Host) bool {
			return areNodes(other) && slices.Index(t.Hosts, other.Name) > slices.Index(t.Hosts, h.Name)
		},
	} {
		if list := slices.DeleteFunc(slices.Clone(hosts), func(other *fleet.Host) bool { return !fits(other) }); len(list) > 0 {
			return list[:min(len(list), mostPeers)]
		}
	}
	return nil
}

// troubleOf returns the nodes that broken paths count against, the one with the most first.
func troubleOf(r *check.Result) Trouble {
	counts := map[string]int{}
	for _, p := range r.Problems {
		blamed := p.Nodes
		if slices.ContainsFunc(r.Paths, func(path check.Path) bool { return path.Kind == p.Kind && path.To != "" && path.State == check.Broken }) {
			blamed = blamed[:min(len(blamed), 1)] // the others are at the far ends
		}
		for _, node := range blamed {
			if p.State == check.Broken {
				counts[node]++
			}
		}
	}
	hosts := slices.Sorted(maps.Keys(counts))
	slices.SortStableFunc(hosts, func(a, b string) int { return counts[b] - counts[a] })
	return Trouble{Hosts: hosts, Symptom: r.Symptom()}
}

// Remember lets the hosts that a check has proven record their files and machines. A host that cannot fails no
// run. It returns a note for each on which something has changed that the check may not have tried. R may be nil.
func Remember(ctx context.Context, f *fleet.Fleet, r *check.Result) (notes []string) {
	if r == nil || !r.Proves("") {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rememberLimit)
	defer cancel()
	proven := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool { return h.Absent || h.Role.IsNode() && !r.Proves(h.Name) })
	var mu sync.Mutex
	fleet.Each(proven, func(h *fleet.Host) {
		var result struct{ Machine []string }
		out, err := h.Run(ctx, fleet.Call{Argv: []string{"hactl", "node", "remember", "--checked"}})
		mu.Lock()
		defer mu.Unlock()
		if err == nil && json.Unmarshal(out, &result) == nil && len(result.Machine) > 0 {
			notes = append(notes, h.Name+": "+machinestate.Accepted(result.Machine))
		}
	})
	slices.Sort(notes)
	return notes[:min(len(notes), report.Most)]
}
