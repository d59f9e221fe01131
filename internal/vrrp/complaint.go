package vrrp

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/hactl/hactl/internal/ports"
)

// settleTime is how long after a change of its file a host may have heard partners that lacked the change.
const settleTime = 5 * time.Minute

// Complains reports whether Keepalived has lately dropped an advertisement that has the ID of its group, but
// other addresses or another version of VRRP.
func Complains(ctx context.Context, on ports.Machine, id int, now time.Time) bool {
	// Two groups with one ID delay each other's advertisements, so the complaints can be rare. But while
	// a group takes a new address, its own hosts cause some, which must not count for long.
	since := "-2min"
	if file, err := on.Stat(ctx, ConfigFile); err != nil || now.Sub(file.Changed) < settleTime {
		since = "-10s"
	}
	log, _ := on.Probe(ctx, "journalctl", "-u", "keepalived.service", "--since", since, "-n", "500", "-o", "cat", "--no-pager")
	// These are the messages of Keepalived 2.2.7, which offers no other way to learn it.
	complaint := fmt.Sprintf(`(?m)^\(haproxy-vip\) (ip address associated with VRID %d not present|`+
		`received an unexpected ip number count|expected \d+ VIPs but received|wrong version)`, id)
	return regexp.MustCompile(complaint).Match(log)
}

// Conflict is another group in the network that has the same ID.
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
