package machinestate

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

// settable are the areas that commands of hactl change. What happens to links or mounts during one is another's work.
var settable = []Area{IPTables, IP6Tables, LegacyTables, NFTables, Sysctls, Kernel, Modules, NameResolution, Programs, Services, Runtime}

// watchLimit is how long a reading may delay a command. What was not read in time is not counted as hactl's.
const watchLimit = 2 * time.Second

// Watch is for a command of hactl that begins to change a machine. At its end, the caller calls the returned function,
// which notes in the record what has changed in between. Without a record, neither reads the machine.
func Watch(ctx context.Context, h host.Machine) func(context.Context) error {
	if !IsRecorded(ctx, h) {
		return func(context.Context) error { return nil }
	}
	before := readAreas(ctx, h, settable, watchLimit)
	return func(ctx context.Context) error {
		r := readRecord(ctx, h, File)
		if r.State == nil { // a reset has removed it
			return nil
		}
		after := readAreas(ctx, h, settable, watchLimit)
		during := compare(before, after)
		own := slices.DeleteFunc(slices.Clone(r.Own), func(c Change) bool { return slices.ContainsFunc(during, c.isOfSameThing) })
		for _, c := range compare(r.State, after) {
			// hactl makes no grave change, so one is a coincidence, and must not be hidden.
			if slices.ContainsFunc(during, c.isOfSameThing) && !c.IsGrave() {
				own = append(own, c)
			}
		}
		if slices.Equal(own, r.Own) {
			return nil
		}
		r.Own = own
		data, _ := json.Marshal(r) // it has only strings and a time
		if len(data) > recordLimit {
			return nil
		}
		return h.WriteFile(ctx, File, data, 0o600)
	}
}

func (c Change) isOfSameThing(other Change) bool {
	return c.Area == other.Area && c.Thing == other.Thing
}

// changesTo is compare, with a mark on the changes that hactl has made.
func (r record) changesTo(now State) []Change {
	list := compare(r.State, now)
	for i, c := range list {
		list[i].ByHactl = slices.Contains(r.Own, c)
	}
	return list
}

// Unexplained is Likely for changes with which the check has passed. It leaves out hactl's own, and what the pods of
// the network have taken away, as they do after a node's removal.
func Unexplained(changes []Change) []string {
	return Likely(slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.ByHactl || c.isSymptom() }))
}
