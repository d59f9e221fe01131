package machinestate

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/podparts"
)

// How says in which way a thing differs.
type How string

// The ways.
const (
	New     How = "new"
	Gone    How = "gone"
	Altered How = "altered"
)

// Change is one thing that differs from a state that works.
type Change struct {
	Area  Area   `json:"area"`
	Thing string `json:"thing"`
	How   How    `json:"how"`
	Was   string `json:"was,omitempty"`
	Is    string `json:"is,omitempty"`
	// ByHactl says that it has happened during a command of hactl on that machine.
	ByHactl bool `json:"byHactl,omitempty"`
}

// compare returns what differs between a state that has worked and the present one, the most likely cause of
// a failure first.
func compare(then, now State) (list []Change) {
	for area, earlier := range then {
		present, known := now[area]
		if !known {
			continue
		}
		for thing, was := range earlier {
			if is, exists := present[thing]; !exists {
				list = append(list, Change{Area: area, Thing: thing, How: Gone, Was: was})
			} else if is != was {
				list = append(list, Change{Area: area, Thing: thing, How: Altered, Was: was, Is: is})
			}
		}
		for thing, is := range present {
			if _, existed := earlier[thing]; !existed {
				list = append(list, Change{Area: area, Thing: thing, How: New, Is: is})
			}
		}
	}
	return ranked(slices.DeleteFunc(list, func(c Change) bool { return c.weight() == 0 }), Symptom{})
}

// compareHosts returns how a host differs in those things on which all working hosts agree.
func compareHosts(own State, working []State) (list []Change) {
	if len(working) == 0 {
		return nil
	}
	list = slices.DeleteFunc(compare(working[0], own), func(c Change) bool {
		return c.isIndividual() || c.isRouteThrough(own) || c.isRouteThrough(working[0])
	})
	for _, other := range working[1:] {
		also := compare(other, own)
		list = slices.DeleteFunc(list, func(c Change) bool { return !slices.Contains(also, c) })
	}
	return list
}

// isIndividual reports whether working hosts differ in that way, too.
func (c Change) isIndividual() bool {
	switch c.Area {
	case Addresses, Neighbors, Runtime:
		return true
	case Links:
		return c.isOfBridge() || strings.HasPrefix(c.Thing, theHardwareAddress) || c.How != Altered && c.Owner() == ""
	case Routes:
		return c.Owner() != "" || c.isOfBridge() || strings.Contains(c.Thing, " src ") || strings.Contains(c.Thing, " proto kernel")
	case IPTables, IP6Tables, LegacyTables, NFTables: // flannel names the range of its node
		return c.Owner() == Flannel
	case Mounts:
		return c.How == Altered && withoutSource(c.Was) == withoutSource(c.Is)
	case NameResolution: // a host often lists its own name
		return strings.HasPrefix(c.Was+c.Is, "127.")
	}
	return c.Thing == theHostName
}

// The pods of hactl that keep a part of a node's network.
const (
	Flannel   = "hactl-flannel"
	KubeProxy = "kube-proxy"
	CoreDNS   = "coredns"
)

// Pods lists them.
var Pods = append(podparts.Objects(), KubeProxy, CoreDNS)

var (
	flannelLink = regexp.MustCompile(` flannel(-v6)?\.1\b`)
	flannelRule = regexp.MustCompile(` FLANNEL-|^nft \w+ flannel-`)
	dropsPacket = regexp.MustCompile(`(?i)\b(drop|reject)\b`)
)

// Owner returns the pod that sets a thing up when it starts, "" for a thing of the machine's operator.
func (c Change) Owner() string {
	switch {
	case c.isFilter() && flannelRule.MatchString(c.Thing):
		return Flannel
	case c.isFilter() && strings.Contains(c.Thing, " KUBE-ROUTER-"):
		return podparts.Policies.Object
	case c.isFilter() && strings.Contains(c.Thing, " KUBE-"):
		return KubeProxy
	case c.isNetwork() && !c.isFilter() && flannelLink.MatchString(c.Thing):
		return Flannel
	}
	return ""
}

func (c Change) isFilter() bool {
	return slices.Contains([]Area{IPTables, IP6Tables, LegacyTables, NFTables}, c.Area)
}

func (c Change) isNetwork() bool {
	return c.isFilter() || slices.Contains([]Area{Links, Addresses, Routes, Neighbors}, c.Area)
}

// The weights of changes. One without any is not worth a line.
const (
	// grave changes usually break something, and likely ones often do.
	grave    = 80
	likely   = 50
	unlikely = 20
)

// weights has those of a thing that is gone, altered and new. A link comes before its addresses, and those
// before the routes, because each takes the next with it.
var weights = map[Area]map[How]int{
	Capacity:       {Altered: likely + 25, New: likely + 25},
	Links:          {Gone: grave + 9, Altered: grave + 9, New: unlikely - 10},
	Addresses:      {Gone: grave + 6, New: likely - 5},
	Routes:         {Gone: grave + 3, New: likely + 20},
	Neighbors:      {Gone: likely + 18, New: likely + 18},
	Sysctls:        {Altered: likely + 15},
	Mounts:         {Gone: likely + 12, Altered: likely + 12, New: likely + 12},
	NameResolution: {Gone: likely + 5, Altered: likely + 5, New: unlikely + 10},
	Runtime:        {Gone: likely + 4, Altered: likely + 4, New: likely + 4},
	Programs:       {Gone: likely + 3, Altered: likely - 3, New: unlikely},
	Kernel:         {Gone: likely - 10, Altered: likely - 10, New: likely - 10},
	Modules:        {Gone: unlikely + 5},
	Services:       {Gone: unlikely + 15, New: unlikely + 2},
}

func (c Change) weight() int {
	switch {
	case c.isFilter() && c.How == New && dropsPacket.MatchString(c.Thing):
		return grave + 7
	case c.Area == Routes && c.How == New && hasPrefix(c.Thing, theRoute+"blackhole", theRoute+"unreachable", theRoute+"prohibit"):
		return grave + 4
	case c.How == New && c.Owner() != "": // as after another node has joined
		return unlikely - 5
	case c.Thing == theKubeletVersion && c.How != Altered: // the records of earlier releases lack it
		return 0
	case c.isOfHostPort():
		return 0
	case c.Thing == theKubeletVersion:
		return likely + 2
	case c.isFilter():
		return likely + 10
	case c.Area == Links && c.How != Altered && !strings.HasPrefix(c.Thing, theLink): // the line of the link says it
		return 0
	case c.Area == Links && strings.HasPrefix(c.Thing, theHardwareAddress):
		return likely - 5
	case c.Area == Routes && strings.Contains(c.Thing, " table local proto kernel"): // it follows an address
		return likely - 8
	case c.Area == Sysctls && c.How == Altered && !strings.HasPrefix(c.Thing, "net."):
		return likely - 12
	case c.Area == Mounts && !isUsed(strings.TrimPrefix(c.Thing, theMount)):
		return unlikely
	case c.Area == Capacity && c.Is == "used up":
		return grave + 10
	}
	return weights[c.Area][c.How]
}

// isOfHostPort recognizes what the CNI plugin portmap switches on for the first pod with a hostPort. The pod network
// chooses the link.
func (c Change) isOfHostPort() bool {
	return c.Area == Sysctls && strings.HasSuffix(c.Thing, ".route_localnet") && !slices.Contains(kubeProxySysctls, c.Thing)
}

// kubeProxySysctls have other values after a boot, until kube-proxy starts.
var kubeProxySysctls = []string{
	"net.ipv4.conf.all.route_localnet",
	"net.netfilter.nf_conntrack_tcp_timeout_close_wait",
	"net.netfilter.nf_conntrack_tcp_timeout_established",
}

// isSymptom reports whether a component sets the thing up, so that it is missing whenever the component fails.
func (c Change) isSymptom() bool {
	isLost := c.How == Gone && (c.Owner() != "" || c.isOfBridge())
	return isLost || c.Area == Sysctls && slices.Contains(kubeProxySysctls, c.Thing)
}

// IsGrave reports whether such a change usually breaks something.
func (c Change) IsGrave() bool { return c.weight() >= grave }

// Symptom is what is known of a failure. The zero value says nothing.
type Symptom struct {
	// Traffic says that pods start, and that only their traffic fails.
	Traffic bool
	// Text has the messages about it.
	Text string
}

// distinctWord matches addresses, paths and the names of settings.
var distinctWord = regexp.MustCompile(`[\w/]*\w[./:_]\w[\w./:-]{3,}`)

// likelihood is higher for a change that fits a symptom.
func (c Change) likelihood(s Symptom) int {
	n := c.weight()
	if c.isSymptom() { // below each likely cause, and above what drifts on any machine
		n = likely - 2
	}
	if s.Traffic && slices.Contains([]Area{Capacity, Mounts, Programs}, c.Area) {
		n -= 25
	}
	isNamed := func(word string) bool { return strings.Contains(s.Text, word) }
	if s.Text != "" && slices.ContainsFunc(distinctWord.FindAllString(c.Thing+" "+c.Is, -1), isNamed) {
		n += 2 // less than lies between a change and its consequences
	}
	return n
}

// ranked returns changes with the most likely cause of a symptom first.
func ranked(list []Change, s Symptom) []Change {
	scores := map[Change]int{}
	for _, c := range list {
		scores[c] = c.likelihood(s)
	}
	return slices.SortedFunc(maps.Keys(scores), func(a, b Change) int {
		return cmp.Or(scores[b]-scores[a], b.weight()-a.weight(), cmp.Compare(a.Thing, b.Thing), cmp.Compare(a.Area, b.Area))
	})
}

// String describes a change since a record, in one line.
func (c Change) String() string {
	if c.ByHactl {
		return c.sinceRecord() + " (changed by hactl)"
	}
	return c.sinceRecord()
}

func (c Change) sinceRecord() string {
	thing, was, is := textfile.Foreign(c.Thing), textfile.Foreign(c.Was), textfile.Foreign(c.Is)
	switch {
	case c.Area == Capacity:
		return thing + " is " + is
	case c.How == Altered:
		return thing + " is " + cmp.Or(is, "empty") + ", and was " + cmp.Or(was, "empty")
	case c.How == Gone:
		return "gone: " + withValue(thing, was)
	}
	return "new: " + withValue(thing, is)
}

// besideOthers describes a result of compareHosts.
func (c Change) besideOthers() string {
	thing, was, is := textfile.Foreign(c.Thing), textfile.Foreign(c.Was), textfile.Foreign(c.Is)
	switch {
	case c.Area == Capacity:
		return c.String()
	case c.How == Altered:
		return thing + " is " + cmp.Or(is, "empty") + ", and there it is " + cmp.Or(was, "empty")
	case c.How == Gone:
		return "only there: " + withValue(thing, was)
	}
	return "only here: " + withValue(thing, is)
}

func withValue(thing, value string) string {
	if value == "" {
		return thing
	}
	return thing + " (" + value + ")"
}
