package vrrp

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

// settleTime is how long after a change of its file a host may have heard partners that lacked the change.
const settleTime = 5 * time.Minute

// HasRival reports whether another group has the ID of the one in this machine's keepalived.conf. Own returns
// the machine's addresses. It may listen for a little more than a second.
func HasRival(ctx context.Context, on host.Machine, own func() ([]netip.Prefix, error), now time.Time) bool {
	file, _ := on.ReadFile(ctx, ConfigFile) // most machines have none
	group := Configured(file)
	if group.ID == 0 {
		return false
	}
	log := journal(ctx, on, "--boot")
	if stateChange.Match(log) && !complaint(group.ID).Match(log) {
		return false
	}
	if complainsNow(ctx, on, group.ID, now) {
		return true
	}
	// From 2.3.3 on, Keepalived complains only once after each change of its state, and obeys the other
	// group. So the log cannot tell whether that group is still there.
	device := configuredDevice.FindSubmatch(file)
	if device == nil || usesUnicast.Match(file) || !group.Address.IsValid() {
		return false
	}
	addresses, _ := own() // without them, nothing is heard
	i := slices.IndexFunc(addresses, func(p netip.Prefix) bool { return p.Addr().IsGlobalUnicast() })
	if i < 0 {
		return false
	}
	next, hangUp := group.overhear(ctx, string(device[1]), addresses[i].Addr())
	defer hangUp()
	return group.hearsRival(next)
}

var (
	stateChange      = regexp.MustCompile(`(?m)^\(haproxy-vip\) Entering \w+ STATE`)
	configuredDevice = regexp.MustCompile(`(?m)^\s*interface\s+(\S+)`)
	usesUnicast      = regexp.MustCompile(`(?m)^\s*unicast_peer\s`)
)

// complaint matches what Keepalived 2.2.7 and 2.3.3 log about an advertisement that has the ID of their
// group, but other addresses or another version of VRRP (keepalived/vrrp/vrrp.c).
func complaint(id int) *regexp.Regexp {
	return regexp.MustCompile(fmt.Sprintf(`(?m)^\(haproxy-vip\) (ip address associated with VRID %d not present|`+
		`received an unexpected ip number count|expected \d+ VIPs but received|wrong (VRRP )?version)`, id))
}

// complainsNow reports whether Keepalived has lately logged a complaint.
func complainsNow(ctx context.Context, on host.Machine, id int, now time.Time) bool {
	// Two groups with one ID delay each other's advertisements, so the complaints can be rare. But while
	// a group takes a new address, its own hosts cause some, which must not count for long.
	since := "-2min"
	if file, err := on.Stat(ctx, ConfigFile); err != nil || now.Sub(file.Changed) < settleTime {
		since = "-10s"
	}
	return complaint(id).Match(journal(ctx, on, "--since", since))
}

// journal returns Keepalived's latest lines, none if they cannot be read.
func journal(ctx context.Context, on host.Machine, filter ...string) []byte {
	argv := []string{"journalctl", "-u", "keepalived.service", "-n", "500", "-o", "cat", "--no-pager"}
	log, _ := on.Probe(ctx, append(argv, filter...)...)
	return log
}

// hearsRival reports whether an advertisement has the group's ID, but not its address.
func (g Group) hearsRival(next receiver) bool {
	for {
		packet, _, err := next()
		if err != nil {
			return false
		}
		if addresses, isAdvert := advertised(packet, g); isAdvert && !slices.Contains(addresses, g.Address) {
			return true
		}
	}
}

// Conflict is what keeps a group from working in its network, such as another group with the same ID.
type Conflict struct{ What, Why, Fix string }

func conflict(id int, why, fix string) *Conflict {
	return &Conflict{What: fmt.Sprintf("another VRRP group in the network has the router ID %d", id), Why: why, Fix: fix}
}

// Complaint describes the conflict that a host complains of. Setting is the field that has the ID.
func Complaint(hostName string, id int, setting string) *Conflict {
	return conflict(id,
		"Keepalived on "+hostName+" has got its advertisements in the last two minutes, so both groups may lose their addresses",
		"give one of the groups another number from 1 to 255; for this cluster, set "+setting+" and apply the file")
}
