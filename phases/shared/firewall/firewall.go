// Package firewall says what a host must open in firewalld. It changes no rule.
package firewall

import (
	"context"
	"strconv"
	"strings"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
)

// Opening is traffic that must reach a host: "6443/tcp", or the name of an IP protocol.
type Opening string

// VRRP is the protocol by which Keepalived's hosts agree on who holds an address.
const VRRP Opening = "vrrp"

// TCP returns the opening of a TCP port.
func TCP(port int) Opening { return Opening(strconv.Itoa(port) + "/tcp") }

// Active reports whether firewalld runs.
func Active(ctx context.Context, h host.Host) bool {
	status, err := h.Services().Status(ctx, "firewalld.service")
	return err == nil && status.Active
}

// Command returns the shell command that permanently allows the traffic.
func Command(openings ...Opening) string {
	words := []string{"firewall-cmd", "--permanent"}
	for _, o := range openings {
		flag := "--add-protocol="
		if strings.Contains(string(o), "/") {
			flag = "--add-port="
		}
		words = append(words, flag+string(o))
	}
	return strings.Join(words, " ") + " && firewall-cmd --reload"
}

// Check returns a phases.WarningError if firewalld runs. What names the services that
// need the openings.
func Check(ctx context.Context, h host.Host, what string, openings ...Opening) error {
	if !Active(ctx, h) {
		return nil
	}
	return phases.Warningf("firewalld is active; other hosts must reach %s: %s", what, Command(openings...))
}
