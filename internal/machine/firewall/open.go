package firewall

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/port/host"
)

// ufwProgram is outside the PATH of some logins.
const ufwProgram = "/usr/sbin/ufw"

// ufwVRRP has the two rules that let VRRP pass for one IP family. The rule for its multicast group is
// for ufw before 0.36.2, which does not know the protocol.
type ufwVRRP struct{ protocol, group string }

// vrrpRules returns false for an opening that is not VRRP.
func vrrpRules(o Opening) (ufwVRRP, bool) {
	if o == vrrp6 {
		return ufwVRRP{"allow to ::/0 proto vrrp", "allow to ff02::12"}, true
	}
	return ufwVRRP{"allow to 0.0.0.0/0 proto vrrp", "allow to 224.0.0.18"}, o == VRRP
}

// admitsVRRP reports whether a rule of ufw, which may be the user's, lets VRRP or vrrp6 pass. A rule
// that names an address is for that family alone.
func admitsVRRP(rule string, o Opening) bool {
	rules, _ := vrrpRules(o)
	otherFamily := ":"
	if o == vrrp6 {
		otherFamily = "."
	}
	allowsProtocol := strings.HasPrefix(rule, "allow ") && strings.Contains(rule, "vrrp")
	return rule == rules.group || allowsProtocol && !strings.Contains(rule, otherFamily)
}

// inFirewalld returns the name of an opening there, where a protocol passes in both IP families.
func (o Opening) inFirewalld() string {
	if o == vrrp6 {
		return string(VRRP)
	}
	return string(o)
}

// ufwRules returns the rules as ufw show added prints them.
func ufwRules(o Opening) []string {
	switch rules, isVRRP := vrrpRules(o); {
	case o.isRoute():
		return []string{o.ufwRoute()}
	case isVRRP:
		return []string{rules.protocol}
	case o.isSubnet():
		return []string{"allow from " + string(o), "route allow from " + string(o)}
	}
	return []string{"allow " + string(o)}
}

// firewalldArguments returns the arguments of one call for each kind of opening, because firewall-cmd refuses to
// mix them. Ports and protocols go into a zone, "" for the default one, and subnets into the zone trusted.
func firewalldArguments(zone string, openings []Opening) (calls [][]string) {
	var ports, protocols, sources []string
	for _, o := range openings {
		switch {
		case o.isRoute():
		case o.isSubnet():
			sources = append(sources, "--add-source="+string(o))
		case strings.Contains(string(o), "/"):
			ports = append(ports, "--add-port="+string(o))
		default:
			protocols = append(protocols, "--add-protocol="+o.inFirewalld())
		}
	}
	add := func(zone string, args []string) {
		if len(args) == 0 {
			return
		}
		if zone != "" {
			args = slices.Insert(args, 0, "--zone="+zone)
		}
		calls = append(calls, slices.Compact(args))
	}
	add(zone, ports)
	add(zone, protocols)
	add("trusted", sources)
	return calls
}

// zoneOf returns firewalld's zone of an interface, "" for the default one.
func zoneOf(ctx context.Context, h host.Host, device string) string {
	if device == "" {
		return ""
	}
	zone, err := h.Probe(ctx, "firewall-cmd", "--get-zone-of-interface="+device)
	if err != nil { // "no zone"
		return ""
	}
	return strings.TrimSpace(string(zone))
}

// Missing returns the openings that the firewall has no rule of that form for. Device is the
// interface by which the other hosts reach this one, "" if it is not known.
func (k Kind) Missing(ctx context.Context, h host.Host, device string, openings ...Opening) ([]Opening, error) {
	if k == Firewalld {
		return missingInFirewalld(ctx, h, device, openings)
	}
	out, err := h.Probe(ctx, ufwProgram, "show", "added")
	if err != nil {
		return nil, fmt.Errorf("read the rules of %s: %w", k, err)
	}
	var have []string
	for line := range strings.Lines(string(out)) {
		rule, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "ufw "), " comment ")
		have = append(have, rule)
	}
	return slices.DeleteFunc(slices.Clone(openings), func(o Opening) bool {
		if _, isVRRP := vrrpRules(o); isVRRP {
			return slices.ContainsFunc(have, func(rule string) bool { return admitsVRRP(rule, o) })
		}
		return !slices.ContainsFunc(ufwRules(o), func(rule string) bool { return !slices.Contains(have, rule) })
	}), nil
}

// missingInFirewalld counts an opening only if it is in force, and also outlasts a reload.
func missingInFirewalld(ctx context.Context, h host.Host, device string, openings []Opening) ([]Opening, error) {
	ofZone := []string{"--list-all"}
	if zone := zoneOf(ctx, h, device); zone != "" {
		ofZone = append(ofZone, "--zone="+zone)
	}
	var have [2][]string
	for i, scope := range [][]string{{"firewall-cmd"}, {"firewall-cmd", "--permanent"}} {
		for _, query := range [][]string{ofZone, {"--zone=trusted", "--list-sources"}} {
			out, err := h.Probe(ctx, slices.Concat(scope, query)...)
			if err != nil {
				return nil, fmt.Errorf("read the rules of %s: %w", Firewalld, err)
			}
			have[i] = append(have[i], strings.Fields(string(out))...)
		}
	}
	return slices.DeleteFunc(slices.Clone(openings), func(o Opening) bool {
		if o.isRoute() {
			return hasRichRule(ctx, h, o)
		}
		return slices.Contains(have[0], o.inFirewalld()) && slices.Contains(have[1], o.inFirewalld())
	}), nil
}

// Open allows the traffic now and after a reboot. It does not reload the firewall where that would drop
// the rules of others.
func (k Kind) Open(ctx context.Context, h host.Host, device string, openings ...Opening) error {
	if k == Firewalld {
		for _, args := range firewalldArguments(zoneOf(ctx, h, device), openings) {
			for _, scope := range [][]string{{"firewall-cmd", "--permanent"}, {"firewall-cmd"}} {
				if _, err := h.Exec(ctx, slices.Concat(scope, args)...); err != nil {
					return err
				}
			}
		}
		return addRichRules(ctx, h, richRules(openings))
	}
	add := func(rule string) error {
		_, err := h.Exec(ctx, slices.Concat([]string{ufwProgram}, strings.Fields(rule), []string{"comment", "hactl"})...)
		return err
	}
	for _, o := range openings {
		for _, rule := range ufwRules(o) {
			err := add(rule)
			if rules, isVRRP := vrrpRules(o); err != nil && isVRRP {
				err = add(rules.group)
			}
			if err != nil {
				return fmt.Errorf("ufw %s: %w", rule, err)
			}
		}
	}
	return nil
}
