package machinestate

import (
	"context"
	"encoding/json"
	"net/netip"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

const (
	// File has the state in which the check has last passed.
	File         = "/var/lib/hactl/last-worked/machine"
	recordFormat = 1
	// recordLimit is the size of the largest record, in bytes.
	recordLimit = 2 << 20
)

type record struct {
	Format int `json:"format"`
	// Seen is when the check first passed in that state.
	Seen  time.Time `json:"seen"`
	State State     `json:"state"`
	// NameServers are the machine's. Answered says that one of them has replied, which none does at some sites.
	NameServers []netip.Addr `json:"nameServers,omitempty"`
	Answered    bool         `json:"answered,omitempty"`
	// Own are the differences from State that commands of hactl have made since.
	Own []Change `json:"own,omitempty"`
}

// Earlier returns the place of the record that another one has replaced.
func Earlier(file string) string { return path.Join(path.Dir(file), "earlier", path.Base(file)) }

// readRecord returns the zero value for a record that is missing, damaged or of a later format.
func readRecord(ctx context.Context, files host.Reader, file string) (r record) {
	data, _ := files.ReadHead(ctx, file, recordLimit)
	if json.Unmarshal(data, &r) != nil || r.Format != recordFormat || len(r.State) == 0 {
		return record{}
	}
	return r
}

// IsRecorded reports whether the check has ever passed on a machine.
func IsRecorded(ctx context.Context, files host.Reader) bool {
	_, err := files.Stat(ctx, File)
	return err == nil
}

// Remember records the present state of a machine on which the check has just passed, and keeps the record
// before it. It returns what has changed since that one, and writes nothing if nothing has.
// It sends one query to name servers that are new.
func Remember(ctx context.Context, h host.Machine, dial Dial, now time.Time) ([]Change, error) {
	old := readRecord(ctx, h, File)
	next := record{Format: recordFormat, Seen: now.UTC(), NameServers: nameServers(ctx, h), Answered: old.Answered}
	var asking sync.WaitGroup
	if !slices.Equal(old.NameServers, next.NameServers) {
		asking.Go(func() { next.Answered = AnyAnswers(ctx, dial, next.NameServers, 1) })
	}
	next.State = Read(ctx, h)
	asking.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	for area, things := range old.State {
		if next.State[area] == nil { // it was only unreadable
			next.State[area] = things
		}
	}
	changes := old.changesTo(next.State)
	if len(changes) == 0 && old.State.covers(next.State) {
		return nil, nil
	}
	data, _ := json.Marshal(next) // it has only strings and a time
	if len(data) > recordLimit {
		return changes, nil
	}
	if len(changes) > 0 {
		before, _ := json.Marshal(old)
		if err := h.WriteFile(ctx, Earlier(File), before, 0o600); err != nil {
			return nil, err
		}
	}
	return changes, h.WriteFile(ctx, File, data, 0o600)
}

// covers reports whether a state has a value for each area and thing of another one.
func (s State) covers(other State) bool {
	for area, things := range other {
		if _, known := s[area]; !known {
			return false
		}
		for thing := range things {
			if _, known := s[area][thing]; !known {
				return false
			}
		}
	}
	return true
}
