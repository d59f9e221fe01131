// Package machinestate describes the machine below a node: its programs, kernel, network, name resolution,
// mounts and runtime. It records that state when the check passes, and says what differs from it later.
//
// It knows no faults. A difference is never a failure, and never proof of a cause. What changes with each
// pod or Service is left out.
//
// A part of the machine that is to be recorded and compared is an area, with its weights.
package machinestate

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

// Area is a part of a machine that is read as a whole.
type Area string

// The areas.
const (
	Links          Area = "links"
	Addresses      Area = "addresses"
	Routes         Area = "routes"
	Neighbors      Area = "neighbors"
	IPTables       Area = "iptables"
	IP6Tables      Area = "ip6tables"
	LegacyTables   Area = "iptables-legacy"
	NFTables       Area = "nftables"
	Sysctls        Area = "sysctls"
	Kernel         Area = "kernel"
	Modules        Area = "modules"
	NameResolution Area = "name resolution"
	Mounts         Area = "mounts"
	Capacity       Area = "capacity"
	Programs       Area = "programs"
	Services       Area = "services"
	Runtime        Area = "runtime"
)

// Things has values by their names for people. A thing that only exists or not has the value "".
type Things map[string]string

// State has the things of each area that could be read. An area that is missing is not compared.
type State map[Area]Things

const (
	// mostThings is how many things an area may have. One with more is left out, because a part of it
	// would differ from another part.
	mostThings = 3000
	// fileLimit is how much of a file is read, in bytes.
	fileLimit = 4 << 20
	// readLimit is how long the whole machine may take.
	readLimit = 10 * time.Second
)

// reader reads one machine. Its methods for areas return nil if they cannot.
type reader struct{ host host.Machine }

// Read returns the present state of a machine. It changes nothing.
func Read(ctx context.Context, h host.Machine) State { return readAreas(ctx, h, nil, readLimit) }

// readAreas is Read for some areas; nil means all.
func readAreas(ctx context.Context, h host.Machine, areas []Area, limit time.Duration) State {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r, state := reader{h}, State{}
	var mu sync.Mutex
	var reading sync.WaitGroup
	for area, read := range map[Area]func(context.Context) Things{
		Links: r.links, Addresses: r.addresses, Routes: r.routes, Neighbors: r.neighbors,
		IPTables: r.tables(IPTables), IP6Tables: r.tables(IP6Tables), LegacyTables: r.legacyTables, NFTables: r.nftables,
		Sysctls: r.sysctls, Kernel: r.kernel, Modules: r.modules, NameResolution: r.nameResolution,
		Mounts: r.mounts, Capacity: r.capacity, Programs: r.programs, Services: r.services, Runtime: r.runtime,
	} {
		if areas != nil && !slices.Contains(areas, area) {
			continue
		}
		reading.Go(func() {
			things := read(ctx)
			if things == nil || len(things) > mostThings || ctx.Err() != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			state[area] = things.shortened()
		})
	}
	reading.Wait()
	return state
}

// shortened returns the things with each name and value as one short line.
func (t Things) shortened() Things {
	short := Things{}
	for _, name := range slices.Sorted(maps.Keys(t)) {
		short[recordable(name)] = recordable(t[name])
	}
	return short
}

// recordable cuts the end of a long text, as the records of all releases do.
func recordable(text string) string {
	const most = 200
	runes := []rune(strings.Join(strings.Fields(text), " "))
	if len(runes) > most {
		return string(runes[:most-1]) + "…"
	}
	return string(runes)
}

// add gives a thing a further value.
func (t Things) add(name, value string) {
	if earlier := t[name]; earlier != "" {
		value = earlier + ", " + value
	}
	t[name] = value
}

// text returns the content of a file without white space around it, "" if it cannot be read.
func (r reader) text(ctx context.Context, file string) string {
	data, _ := r.host.ReadHead(ctx, file, fileLimit)
	return strings.TrimSpace(string(data))
}

// names returns the entries of a directory, none if it cannot be read.
func (r reader) names(ctx context.Context, dir string) []string {
	info, _ := r.host.Stat(ctx, dir)
	return info.Names
}

// rows returns the words of each line that has some.
func rows(text string) (list [][]string) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			list = append(list, words)
		}
	}
	return list
}

// after returns the word that follows a keyword, "" if there is none.
func after(words []string, keyword string) string {
	if i := slices.Index(words, keyword); i >= 0 && i+1 < len(words) {
		return words[i+1]
	}
	return ""
}

func hasPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}
