// Package vxlanguard knows the rule with which hactl's flannel closes its port on a host's public addresses. VXLAN has
// no authentication, and the kernel listens on all addresses. Only flannel's start script adds the rule.
package vxlanguard

import (
	"context"
	"errors"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/ports"
)

const (
	// Chain is in the table mangle, where INPUT sends flannel's port to it.
	Chain = "HACTL-VXLAN"
	// Variable makes the start script look after the rule. The DaemonSets of earlier releases lack it.
	Variable = "CLOSE_PUBLIC_VXLAN"
	// RecordFile is emptied when the script starts. It then gets a line for each IP family: the variant of
	// iptables that the script uses, and "closed" if the rule is meant to be there.
	RecordFile = "/etc/cni/net.d/10-hactl-flannel.conflist.guard"
)

// shared is the range of carrier-grade NAT (RFC 6598), which VPNs use too.
var shared = netip.MustParsePrefix("100.64.0.0/10")

// IsPublic reports whether the rule drops packets for an address. The script has the same ranges.
func IsPublic(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a.Unmap())
}

// IsSetIn reports whether flannel's pods have Variable, with any value.
func IsSetIn(pod *corev1.PodSpec) bool {
	return len(pod.Containers) > 0 && slices.ContainsFunc(pod.Containers[0].Env, func(v corev1.EnvVar) bool { return v.Name == Variable })
}

// Advice is for nodes on which flannel itself uses a public address, so that the rule is left out.
func Advice(nodes string) string {
	return "flannel uses a public address on " + nodes + ", so whoever reaches 8472/udp there can send packets to pods; " +
		"let a firewall admit that port only from the nodes, or give the nodes a private network"
}

// Family is IPv4 or IPv6.
type Family struct {
	// Device is flannel's, and tool the usual name of iptables.
	Device, tool string
	is4          bool
}

// Families returns both.
func Families() []Family {
	return []Family{{"flannel.1", "iptables", true}, {"flannel-v6.1", "ip6tables", false}}
}

// Has reports whether an address belongs to the family.
func (f Family) Has(a netip.Addr) bool { return a.Is4() == f.is4 }

// Rule is what a host has of the rule, in one family.
type Rule struct {
	// Wanted says that the script has added it, or has tried to.
	Wanted bool

	tool  string
	lines []string
}

// Read returns an error if the host's rules cannot be read.
func (f Family) Read(ctx context.Context, m ports.Machine) (Rule, error) {
	r := Rule{tool: f.tool}
	record, _ := m.ReadHead(ctx, RecordFile, 256) // without one, no rule is wanted
	for line := range strings.Lines(string(record)) {
		tool, state, _ := strings.Cut(strings.TrimSpace(line), " ")
		if slices.Contains([]string{f.tool, f.tool + "-nft", f.tool + "-legacy"}, tool) {
			r.tool = tool
			r.Wanted = state == "closed"
		}
	}
	out, err := m.Probe(ctx, r.command("-S")...)
	if errors.Is(err, exec.ErrNotFound) && r.tool == f.tool+"-nft" { // a host with only this variant may not name it
		r.tool = f.tool
		out, err = m.Probe(ctx, r.command("-S")...)
	}
	r.lines = strings.Split(string(out), "\n")
	return r, err
}

func (r Rule) command(args ...string) []string {
	return append([]string{r.tool, "-w", "5", "-t", "mangle"}, args...)
}

func isJump(line string) bool {
	return strings.HasPrefix(line, "-A INPUT ") && strings.HasSuffix(line, " -j "+Chain)
}

// InForce reports whether packets reach the chain, and the chain drops them.
func (r Rule) InForce() bool {
	return slices.ContainsFunc(r.lines, isJump) && slices.Contains(r.lines, "-A "+Chain+" -j DROP")
}

// Removal returns the commands that remove whatever the host has of the rule.
func (r Rule) Removal() (commands [][]string) {
	for _, line := range r.lines {
		if isJump(line) {
			commands = append(commands, r.command("-D", "INPUT", "-p", "udp", "--dport", "8472", "-j", Chain))
		}
	}
	if slices.Contains(r.lines, "-N "+Chain) {
		commands = append(commands, r.command("-F", Chain), r.command("-X", Chain))
	}
	return commands
}
