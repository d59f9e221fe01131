package vxlanguard

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// RecordFile has what flannel's start script has last decided on this host, in lines of these forms:
//
//	iptables-nft closed                     the variant of iptables for a family, and the state of PublicChain
//	flannel.1 HACTL-NODES trying 10.0.0.7   the state of a chain, and the nodes that it waits for
//	setting ROUTES_FROM none                a variable of the container
//	offload failed                          LinkFile could not be written
const RecordFile = "/etc/cni/net.d/10-hactl-flannel.conflist.guard"

const recordLimit = 32 << 10 // bytes

// State is what the script has decided about a chain.
type State string

// The states. With any other, the chain is not meant to be there.
const (
	Closed State = "closed"
	// Failed means that the script could not write the chain.
	Failed State = "failed"
	// Stuck means that the script could not remove a chain that must go.
	Stuck State = "stuck"
	// Trying means that NodesChain still admits everyone; see TriedNodes.
	Trying State = "trying"
	// Shared means that NodesChain is left out, because another tunnel of the host uses flannel's port.
	Shared State = "shared"
)

// Record is the content of RecordFile. The zero value wants no rule.
type Record struct {
	// Settings are those with which flannel has last run here. A record of an earlier release has none.
	Settings Settings
	// Unheard are the nodes for which NodesChain is Trying.
	Unheard       []netip.Addr
	OffloadFailed bool

	states map[familyChain]State
	tools  map[Family]string
}

type familyChain struct {
	family Family
	chain  Chain
}

// ReadRecord returns the zero value on a host without a record.
func ReadRecord(ctx context.Context, m host.Machine) Record {
	data, _ := m.ReadHead(ctx, RecordFile, recordLimit) // without one, no rule is wanted
	r := Record{states: map[familyChain]State{}, tools: map[Family]string{}}
	for line := range strings.Lines(string(data)) {
		words := strings.Fields(line)
		switch {
		case len(words) < 2:
		case words[0] == "setting":
			r.Settings.set(words[1], strings.Join(words[2:], " "))
		case words[0] == "offload":
			r.OffloadFailed = true
		default:
			for _, f := range Families() {
				r.readLine(f, words)
			}
		}
	}
	return r
}

func (r *Record) readLine(f Family, words []string) {
	if slices.Contains([]string{f.tool, f.tool + "-nft", f.tool + "-legacy"}, words[0]) {
		r.tools[f] = words[0]
		r.states[familyChain{f, PublicChain}] = State(words[1])
	}
	if words[0] != f.Device || len(words) < 3 {
		return
	}
	r.states[familyChain{f, Chain(words[1])}] = State(words[2])
	for _, word := range words[3:] {
		if a, err := netip.ParseAddr(word); err == nil {
			r.Unheard = append(r.Unheard, a)
		}
	}
}

// State returns "" for a chain of which the record says nothing.
func (r Record) State(f Family, c Chain) State { return r.states[familyChain{f, c}] }

// Has reports whether a chain has that state in either family.
func (r Record) Has(c Chain, s State) bool {
	return slices.ContainsFunc(Families(), func(f Family) bool { return r.State(f, c) == s })
}
