// Package firewall says what a host must open, and opens it in firewalld and ufw. It never closes
// anything, and never turns a firewall on or off.
package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// Opening is traffic that must reach a host: "6443/tcp", the name of an IP protocol, a subnet
// whose traffic is trusted, or a route to pods.
type Opening string

const (
	// VRRP is the protocol by which Keepalived's hosts agree on who holds an address.
	VRRP Opening = "vrrp"
	// vrrp6 is VRRP for an IPv6 address, which needs a rule of its own in ufw.
	vrrp6 Opening = "vrrp6"
	// Flannel is the port of flannel's VXLAN.
	Flannel Opening = "8472/udp"
)

// VRRPFor returns the opening with which hosts can share an address of that family.
func VRRPFor(address netip.Addr) Opening {
	if address.Is6() {
		return vrrp6
	}
	return VRRP
}

// TCP returns the opening of a TCP port.
func TCP(port int) Opening { return Opening(strconv.Itoa(port) + "/tcp") }

// ParsePort reads the opening of a port, such as "4789/udp".
func ParsePort(text string) (Opening, error) {
	if _, protocol := Opening(text).Port(); protocol == "" {
		return "", fmt.Errorf("%.40q is not a port with its protocol, such as 4789/udp or 5473/tcp", text)
	}
	return Opening(text), nil
}

// Port returns the number and "tcp" or "udp". For other openings, the protocol is "".
func (o Opening) Port() (number uint16, protocol string) {
	digits, protocol, _ := strings.Cut(string(o), "/")
	n, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || digits[0] == '0' || protocol != "tcp" && protocol != "udp" {
		return 0, ""
	}
	return uint16(n), protocol
}

// Subnets returns the openings for the traffic that pods send.
func Subnets(list ...netip.Prefix) (openings []Opening) {
	for _, p := range list {
		openings = append(openings, Opening(p.Masked().String()))
	}
	return openings
}

func (o Opening) isSubnet() bool {
	_, err := netip.ParsePrefix(string(o))
	return err == nil
}

// Kind is a program that manages a host's firewall.
type Kind string

// The kinds.
const (
	None      Kind = ""
	Firewalld Kind = "firewalld"
	UFW       Kind = "ufw"
)

var ufwEnabled = regexp.MustCompile(`(?mi)^\s*ENABLED=["']?yes`)

// Active returns the firewall that is on. The unit of ufw is active even while it filters nothing.
func Active(ctx context.Context, h host.Host) Kind {
	if status, err := h.Services().Status(ctx, "firewalld.service"); err == nil && status.Active {
		return Firewalld
	}
	if settings, _ := h.ReadHead(ctx, "/etc/ufw/ufw.conf", 64<<10); ufwEnabled.Match(settings) {
		return UFW
	}
	return None
}

// Command returns the shell command that permanently allows the traffic.
func (k Kind) Command(openings ...Opening) string {
	var commands []string
	if k == UFW {
		for _, o := range openings {
			for _, rule := range ufwRules(o) {
				commands = append(commands, "ufw "+rule)
			}
		}
		return strings.Join(commands, " && ")
	}
	routes := richRules(openings)
	if len(routes) > 0 {
		commands = append(commands, "{ firewall-cmd --permanent --new-policy="+routePolicy+" || true; }")
		for _, args := range policyZones() {
			commands = append(commands, "firewall-cmd "+strings.Join(args, " "))
		}
	}
	for _, rule := range routes {
		commands = append(commands, "firewall-cmd --permanent --policy="+routePolicy+" --add-rich-rule='"+rule+"'")
	}
	for _, args := range firewalldArguments("", openings) {
		commands = append(commands, strings.Join(slices.Concat([]string{"firewall-cmd", "--permanent"}, args), " "))
	}
	return strings.Join(append(commands, "firewall-cmd --reload"), " && ")
}

// Check returns a faults.WarningError if a firewall is on that may drop the traffic. What names the
// services that need the openings.
func Check(ctx context.Context, h host.Host, what string, openings ...Opening) error {
	kind := Active(ctx, h)
	if kind == None {
		return nil
	}
	if missing, err := kind.Missing(ctx, h, "", openings...); err == nil {
		openings = missing
	}
	if len(openings) == 0 {
		return nil
	}
	return faults.Warningf("%s is active; other hosts must reach %s: %s", kind, what, kind.Command(openings...))
}
