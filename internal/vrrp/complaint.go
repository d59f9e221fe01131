package vrrp

import (
	"context"
	"fmt"
	"regexp"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
)

// Complains reports whether Keepalived has just dropped an advertisement that has the ID of its group, but
// other addresses or another version of VRRP. It does so for each one while another group has that ID.
func Complains(ctx context.Context, on host.Host, id int) bool {
	log, _ := on.Probe(ctx, "journalctl", "-u", "keepalived.service", "--since", "-5s", "-n", "50", "-o", "cat", "--no-pager")
	// These are the messages of Keepalived 2.2.7, which offers no other way to learn it.
	complaint := fmt.Sprintf(`(?m)^\(haproxy-vip\) (ip address associated with VRID %d not present|`+
		`received an unexpected ip number count|expected \d+ VIPs but received|wrong version)`, id)
	return regexp.MustCompile(complaint).Match(log)
}

// Conflict describes the complaint of a host. Setting is the field that has the ID.
func Conflict(hostName string, id int, setting string) phases.Finding {
	return phases.Finding{
		What: fmt.Sprintf("another VRRP group in the network has the router ID %d", id),
		Why:  "Keepalived on " + hostName + " gets its advertisements, so the hosts of both groups may fight over their addresses",
		Fix:  []string{"give one of the groups another number from 1 to 255; for this cluster, set " + setting + " and apply the file"},
	}
}
