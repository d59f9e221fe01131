package vxlanguard

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// Rules are a host's table mangle, in one family.
type Rules struct {
	tool  string
	lines []string
}

// Rules reads them with the variant of iptables that the script uses.
func (r Record) Rules(ctx context.Context, m host.Machine, f Family) (Rules, error) {
	rules := Rules{tool: cmp.Or(r.tools[f], f.tool)}
	out, err := m.Probe(ctx, rules.command("-S")...)
	if errors.Is(err, exec.ErrNotFound) && rules.tool == f.tool+"-nft" { // a host with only this variant may not name it
		rules.tool = f.tool
		out, err = m.Probe(ctx, rules.command("-S")...)
	}
	rules.lines = strings.Split(string(out), "\n")
	return rules, err
}

func (r Rules) command(args ...string) []string {
	return append([]string{r.tool, "-w", "5", "-t", "mangle"}, args...)
}

func (c Chain) isTargetOf(line string) bool {
	return strings.HasPrefix(line, "-A ") && strings.HasSuffix(line, " -j "+string(c))
}

// InForce reports whether packets reach a chain, and the chain drops some.
func (r Rules) InForce(c Chain) bool {
	drops := func(line string) bool {
		if c == RoutesChain {
			return strings.HasPrefix(line, "-A "+string(c)+" -d ") && strings.HasSuffix(line, " -j DROP")
		}
		return line == "-A "+string(c)+" -j DROP"
	}
	return slices.ContainsFunc(r.lines, c.isTargetOf) && slices.ContainsFunc(r.lines, drops)
}

// Admits reports whether NodesChain has a rule for a node.
func (r Rules) Admits(node netip.Addr) bool {
	return slices.Contains(r.lines, "-A "+string(NodesChain)+" -s "+netip.PrefixFrom(node, node.BitLen()).String()+" -j RETURN")
}

// Dropped returns how many packets NodesChain has dropped for their sender since it was written, 0 if that is not known.
func (r Rules) Dropped(ctx context.Context, m host.Machine) (packets int) {
	if !r.InForce(NodesChain) {
		return 0
	}
	out, _ := m.Probe(ctx, r.command("-S", string(NodesChain), "-v")...)
	last := strings.Fields(string(out[strings.LastIndex(string(out), "\n-A ")+1:]))
	if i := slices.Index(last, "-c"); i >= 0 && i+1 < len(last) {
		packets, _ = strconv.Atoi(last[i+1])
	}
	return packets
}

// Removal returns the commands that remove whatever the host has of some chains.
func (r Rules) Removal(chains ...Chain) (commands [][]string) {
	for _, c := range chains {
		for _, line := range r.lines {
			if c.isTargetOf(line) {
				commands = append(commands, r.command(append([]string{"-D"}, strings.Fields(line)[1:]...)...))
			}
		}
		if slices.Contains(r.lines, "-N "+string(c)) {
			commands = append(commands, r.command("-F", string(c)), r.command("-X", string(c)))
		}
	}
	return commands
}

// Peers returns the addresses of the nodes to which flannel's device has a route, as list_peers does in the script.
// It returns none if the host's tables cannot be read.
func (f Family) Peers(ctx context.Context, m host.Machine) (peers []netip.Addr) {
	// Each table has lines of the form "KEY WORD VALUE", and a value is a key of the next table.
	table := func(word string, command ...string) map[string]string {
		out, _ := m.Probe(ctx, append(command, "show", "dev", f.Device)...)
		entries := map[string]string{}
		for line := range strings.Lines(string(out)) {
			if words := strings.Fields(line); len(words) > 2 && words[1] == word {
				entries[words[0]] = words[2]
			}
		}
		return entries
	}
	routes := table("via", "ip", f.option, "route")
	neighbors := table("lladdr", "ip", f.option, "neigh")
	forwarding := table("dst", "bridge", "fdb")
	for _, end := range routes {
		if peer, err := netip.ParseAddr(forwarding[neighbors[end]]); err == nil {
			peers = append(peers, peer)
		}
	}
	slices.SortFunc(peers, netip.Addr.Compare)
	return slices.Compact(peers)
}
