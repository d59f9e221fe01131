package cli

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
)

// Parser collects what is wrong with flags.
type Parser struct{ Problems []config.Problem }

// Add adds a problem with the value of a flag.
func (p *Parser) Add(flag, what, fix string) {
	p.Problems = append(p.Problems, config.Problem{Path: flag, What: what, Fix: fix})
}

// Has reports whether the value of a flag has a problem.
func (p *Parser) Has(flag string) bool {
	return slices.ContainsFunc(p.Problems, func(q config.Problem) bool { return q.Path == flag })
}

// HostPort reads an address with an optional port.
func (p *Parser) HostPort(flag, s string) config.HostPort {
	if s == "" {
		return config.HostPort{}
	}
	hp, err := config.ParseHostPort(s)
	if err != nil {
		p.Add(flag, err.Error(), "write it as lb.example.com:6443")
	}
	return hp
}

// Ports reads a list of ports.
func (p *Parser) Ports(flag, s string) config.PortList {
	list, err := config.ParsePortList(s)
	if err != nil {
		p.Add(flag, err.Error(), "write them as 6443,8443")
	}
	return list
}

// Address reads an IP address.
func (p *Parser) Address(flag, s string) netip.Addr {
	if s == "" {
		return netip.Addr{}
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		p.Add(flag, fmt.Sprintf("%q is not an IP address", s), "write it as 10.0.0.11")
	}
	return a.Unmap()
}

// Port checks the number of a port.
func (p *Parser) Port(flag string, n int) uint16 {
	if n < 1 || n > 65535 {
		p.Add(flag, fmt.Sprintf("%d is not a port: a number from 1 to 65535", n), "")
		return 0
	}
	return uint16(n)
}

// Prefixes reads address ranges, separated by commas.
func (p *Parser) Prefixes(flag, s string) []netip.Prefix {
	if s == "" {
		return nil
	}
	var list []netip.Prefix
	for part := range strings.SplitSeq(s, ",") {
		prefix, err := netip.ParsePrefix(strings.TrimSpace(part))
		if err != nil {
			p.Add(flag, fmt.Sprintf("%q is not a range of addresses", part), "write it as 10.244.0.0/16")
			continue
		}
		list = append(list, prefix)
	}
	return list
}

// Args reads flags of a component, each as name=value.
func (p *Parser) Args(flag string, list []string) []config.Arg {
	var args []config.Arg
	for _, pair := range list {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			p.Add(flag, fmt.Sprintf("%q is not name=value", pair), "")
			continue
		}
		args = append(args, config.Arg{Name: name, Value: value})
	}
	return args
}

// Gates reads feature gates, such as A=true,B=false.
func (p *Parser) Gates(flag, s string) map[string]bool {
	if s == "" {
		return nil
	}
	gates := map[string]bool{}
	for part := range strings.SplitSeq(s, ",") {
		name, value, _ := strings.Cut(part, "=")
		if name == "" || (value != "true" && value != "false") {
			p.Add(flag, fmt.Sprintf("%q is not name=true or name=false", part), "")
			continue
		}
		gates[name] = value == "true"
	}
	return gates
}
