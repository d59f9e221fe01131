package vrrp

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
)

// settleTime is how long after a change of its file a host may have heard partners that lacked the change.
const settleTime = 5 * time.Minute

// Complains reports whether Keepalived has lately dropped an advertisement that has the ID of its group, but
// other addresses or another version of VRRP.
func Complains(ctx context.Context, on host.Host, id int, now time.Time) bool {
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

// Conflict describes the complaint of a host. Setting is the field that has the ID.
func Conflict(hostName string, id int, setting string) phases.Finding {
	return phases.Finding{
		What: fmt.Sprintf("another VRRP group in the network has the router ID %d", id),
		Why:  "Keepalived on " + hostName + " has got its advertisements in the last two minutes, so both groups may lose their addresses",
		Fix:  []string{"give one of the groups another number from 1 to 255; for this cluster, set " + setting + " and apply the file"},
	}
}
