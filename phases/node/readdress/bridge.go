package readdress

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Members of etcd have each other's addresses in their data, and only a quorum can change those. So while
// several have moved, each sends its connections for a peer's old address to the new one. IDs and data stay.
const (
	peerPort = 2380
	// bridgeProtocol marks the routes of bridges.
	bridgeProtocol = "238"
)

func (t *Task) filterProgram() string {
	if t.To.Is6() {
		return "ip6tables"
	}
	return "iptables"
}

func (t *Task) rule(verb string, m nodeinfo.Move) []string {
	return []string{
		t.filterProgram(), "-w", "-t", "nat", verb, "OUTPUT", "-d", m.Old.String(), "-p", "tcp", "--dport", fmt.Sprint(peerPort),
		"-j", "DNAT", "--to-destination", m.New.String(),
	}
}

func (t *Task) checkBridges(ctx context.Context) error {
	if !t.Change.Bridged {
		return nil
	}
	_, err := t.Host.Probe(ctx, t.filterProgram(), "-w", "-t", "nat", "-S", "OUTPUT")
	if err != nil {
		return faults.CodePreflight.Fault("several members of etcd have moved, which takes "+t.filterProgram(), err,
			"install the package iptables", again)
	}
	return nil
}

// routeTo returns a field of the kernel's route to an address, such as "dev", or "".
func (t *Task) routeTo(ctx context.Context, address, field string) string {
	out, _ := t.Host.Probe(ctx, "ip", "route", "get", address) // there may be none
	words := strings.Fields(string(out))
	at := slices.Index(words, field)
	if at < 0 || at+1 == len(words) {
		return ""
	}
	return words[at+1]
}

// bridge adds the rules. They are not stored, so a repeated run adds them again after a reboot.
func bridge(ctx context.Context, t *Task) error {
	for _, m := range t.bridges() {
		// The route for the old address chooses the source, which the peer compares with the certificate.
		var err error
		if t.routeTo(ctx, m.Old.String(), "src") != t.To.String() {
			device := t.routeTo(ctx, m.New.String(), "dev")
			_, err = t.Host.Exec(ctx, "ip", "route", "replace", m.Old.String(), "dev", device, "src", t.To.String(), "proto", bridgeProtocol)
		}
		_, missing := t.Host.Probe(ctx, t.rule("-C", m)...)
		if err == nil && missing != nil {
			_, err = t.Host.Exec(ctx, t.rule("-I", m)...)
		}
		if err != nil {
			return fmt.Errorf("lead connections for %s to %s: %w", m.Old, m.New, err)
		}
	}
	return nil
}

// unbridge removes the rules, and the old address from the certificates, which etcd reads for each connection.
func unbridge(ctx context.Context, t *Task) error {
	for _, m := range t.bridges() {
		// Either may be gone, or never have been needed.
		_, _ = t.Host.Exec(ctx, t.rule("-D", m)...)
		_, _ = t.Host.Exec(ctx, "ip", "route", "del", m.Old.String(), "proto", bridgeProtocol)
	}
	t.Change.Bridged = false
	err := writeFiles(ctx, t)
	if err != nil {
		return err
	}
	return t.save(ctx)
}
