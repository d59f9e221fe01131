package firewall

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// routePolicy is the policy of firewalld that has the routes. A source in the zone trusted would reach all ports too.
const routePolicy = "hactl-pods"

// Published returns the openings for what NodePorts, host ports and load balancers forward to pods. firewalld
// lets that pass by itself; ufw cannot tell it from other traffic to pods.
func Published(pods ...netip.Prefix) (openings []Opening) {
	for _, p := range pods {
		openings = append(openings, Opening("to "+p.Masked().String()))
	}
	return openings
}

// Routes returns the openings with which some machines can route to the pods of their IP family, and reach nothing else.
func Routes(sources, pods []netip.Prefix) (openings []Opening) {
	for _, to := range pods {
		for _, from := range sources {
			if from.Addr().Is4() == to.Addr().Is4() {
				openings = append(openings, Opening(fmt.Sprintf("%s to %s", from, to.Masked())))
			}
		}
	}
	return openings
}

func (o Opening) isRoute() bool { return strings.Contains(string(o), "to ") }

// route returns the ends of a route. For what is published, the source is not valid.
func (o Opening) route() (from netip.Prefix, to string) {
	source, to, _ := strings.Cut(string(o), "to ")
	from, _ = netip.ParsePrefix(strings.TrimSpace(source))
	return from, to
}

// ufwRoute returns the rule as ufw show added prints it.
func (o Opening) ufwRoute() string {
	switch from, to := o.route(); {
	case from.Bits() <= 0:
		return "route allow to " + to
	case from.IsSingleIP():
		return fmt.Sprintf("route allow from %s to %s", from.Addr(), to)
	default:
		return fmt.Sprintf("route allow from %s to %s", from, to)
	}
}

var ufwRejectsRoutes = regexp.MustCompile(`(?mi)^\s*DEFAULT_FORWARD_POLICY=["']?REJECT`)

// YieldsToFlannel reports whether the rules of a flannel that uses iptables let published traffic pass this
// host's firewall, so that it needs no opening. They come after ufw's rules, but before its policy.
func YieldsToFlannel(ctx context.Context, h host.Host) bool {
	settings, _ := h.ReadHead(ctx, "/etc/default/ufw", 64<<10) // a host without ufw has none
	tables, _ := h.Probe(ctx, "nft", "list", "tables")
	return !ufwRejectsRoutes.Match(settings) && !strings.Contains(string(tables), " flannel-ipv")
}

// richRules returns firewalld's rules for the routes among some openings.
func richRules(openings []Opening) (rules []string) {
	for _, o := range openings {
		from, to := o.route()
		if !o.isRoute() || !from.IsValid() {
			continue
		}
		family := "ipv6"
		if from.Addr().Is4() {
			family = "ipv4"
		}
		rules = append(rules, fmt.Sprintf(`rule family="%s" source address="%s" destination address="%s" accept`, family, from, to))
	}
	return rules
}

// policyZones returns the calls that apply the policy to all forwarded traffic. firewall-cmd takes one zone at a time.
func policyZones() [][]string {
	return [][]string{
		{"--permanent", "--policy=" + routePolicy, "--add-ingress-zone=ANY"},
		{"--permanent", "--policy=" + routePolicy, "--add-egress-zone=ANY"},
	}
}

// hasRichRule reports whether a route is in force, and also outlasts a reload.
func hasRichRule(ctx context.Context, h host.Host, route Opening) bool {
	for _, rule := range richRules([]Opening{route}) {
		for _, scope := range [][]string{{"firewall-cmd"}, {"firewall-cmd", "--permanent"}} {
			out, _ := h.Probe(ctx, append(scope, "--policy="+routePolicy, "--list-rich-rules")...) // it fails without the policy
			if !strings.Contains(string(out), rule) {
				return false
			}
		}
	}
	return true
}

// addRichRules adds the policy if it is missing. firewalld loads a new policy only with a reload.
func addRichRules(ctx context.Context, h host.Host, rules []string) error {
	if len(rules) == 0 {
		return nil
	}
	hasPolicy := func(scope ...string) bool {
		out, _ := h.Probe(ctx, slices.Concat([]string{"firewall-cmd"}, scope, []string{"--get-policies"})...) // the next command fails too
		return slices.Contains(strings.Fields(string(out)), routePolicy)
	}
	var calls [][]string
	if !hasPolicy("--permanent") {
		calls = append(calls, []string{"--permanent", "--new-policy=" + routePolicy})
	}
	calls = append(calls, policyZones()...)
	add := []string{"--policy=" + routePolicy}
	for _, rule := range rules {
		add = append(add, "--add-rich-rule="+rule)
	}
	calls = append(calls, append([]string{"--permanent"}, add...))
	var pending error
	switch {
	case hasPolicy():
		calls = append(calls, add)
	case losesNothingByReload(ctx, h):
		calls = append(calls, []string{"--reload"})
	default:
		pending = errors.New("the policy " + routePolicy + " needs a reload, which could drop rules that this host has not saved")
	}
	for _, args := range calls {
		if _, err := h.Exec(ctx, append([]string{"firewall-cmd"}, args...)...); err != nil {
			return err
		}
	}
	return pending
}

// ofRuntime matches what only the list of the running zones has.
var ofRuntime = regexp.MustCompile(`(?m) \(.*\)$|^\s*interfaces:.*$`)

// losesNothingByReload reports whether the host runs no pods, whose host ports have rules that nothing would restore,
// and has saved all that its zones allow.
func losesNothingByReload(ctx context.Context, h host.Host) bool {
	if nodefiles.Any(ctx, h, nodefiles.Conf("kubelet.conf")) {
		return false
	}
	running, err := h.Probe(ctx, "firewall-cmd", "--list-all-zones")
	saved, unread := h.Probe(ctx, "firewall-cmd", "--permanent", "--list-all-zones")
	return err == nil && unread == nil && slices.Equal(wordsOfLines(running), wordsOfLines(saved))
}

// wordsOfLines returns a list of firewalld in a form that does not depend on the order within a line.
func wordsOfLines(list []byte) (lines []string) {
	for line := range strings.Lines(ofRuntime.ReplaceAllString(string(list), "")) {
		lines = append(lines, strings.Join(slices.Sorted(slices.Values(strings.Fields(line))), " "))
	}
	return lines
}
