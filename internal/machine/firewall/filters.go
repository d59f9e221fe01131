package firewall

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/host"
)

// Filter is a firewall, or one of its rules, that may drop a cluster's traffic. Healthy machines have them too,
// so it has no fix.
type Filter struct {
	What string
	// OnlyForwarded says that it does not see the machine's own traffic.
	OnlyForwarded bool
}

// mostFilters is how many rules Filters returns.
const mostFilters = 4

var (
	dropRule = regexp.MustCompile(`^(:(INPUT|FORWARD|OUTPUT) DROP|-A .* -j (DROP|REJECT))`)
	// Kubernetes and its pod networks drop packets on purpose.
	ownChain = regexp.MustCompile(`^-A (KUBE-|FLANNEL|HACTL-|CNI-|cali-|CILIUM|DOCKER)`)
	// With one of these, the pod network accepts its packets before the policy of FORWARD applies.
	podsForwarded = regexp.MustCompile(`(?m)^-A FORWARD .*(-j (FLANNEL-FWD|cali-FORWARD|CILIUM_FORWARD|KUBE-ROUTER-FORWARD)|flanneld)`)
	nftTable      = regexp.MustCompile(`(?m)^table (\w+) (\S+)$`)
	nftDrop       = regexp.MustCompile(`(?m)^\s*(.*\b(drop|reject)\b.*)$`)
	// These are iptables' tables, and those of Kubernetes and its pod networks.
	ownTable = regexp.MustCompile(`^ip6? (filter|nat|mangle|raw|security)$| (kube-proxy|flannel|calico|cni_)`)
)

// Filters returns the firewall that is on or, without one, the first rules that drop packets.
func Filters(ctx context.Context, h host.Host) (list []Filter) {
	if kind := Active(ctx, h); kind != None {
		return []Filter{{What: string(kind) + " is active"}}
	}
	accepted := false
	for _, tool := range []string{"iptables", "ip6tables"} {
		for _, table := range []string{"filter", "raw", "mangle"} {
			rules, _ := h.Probe(ctx, tool+"-save", "-t", table) // a machine may have neither the program nor the table
			accepted = accepted || podsForwarded.Match(rules)
			for line := range strings.Lines(string(rules)) {
				harmless := accepted && table == "filter" && strings.HasPrefix(line, ":FORWARD ")
				if harmless || !dropRule.MatchString(line) || ownChain.MatchString(line) {
					continue
				}
				what := fmt.Sprintf("%s has the rule %s", tool, textfile.Foreign(line))
				if chain, isPolicy := strings.CutPrefix(strings.Fields(line)[0], ":"); isPolicy {
					what = fmt.Sprintf("the firewall drops what %s does not allow in %s", tool, chain)
				}
				forwards := strings.HasPrefix(line, ":FORWARD ") || strings.HasPrefix(line, "-A FORWARD ")
				list = append(list, Filter{What: what, OnlyForwarded: forwards})
			}
		}
	}
	tables, _ := h.Probe(ctx, "nft", "list", "tables")
	for _, t := range nftTable.FindAllStringSubmatch(string(tables), -1) {
		name := t[1] + " " + t[2]
		if ownTable.MatchString(name) {
			continue
		}
		rules, _ := h.Probe(ctx, "nft", "--terse", "list", "table", t[1], t[2])
		if rule := nftDrop.FindSubmatch(rules); rule != nil {
			what := textfile.Foreign("the nftables table " + name + " has: " + string(rule[1]))
			list = append(list, Filter{What: what})
		}
	}
	return list[:min(len(list), mostFilters)]
}
