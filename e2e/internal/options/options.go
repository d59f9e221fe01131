// Package options has the table of clusters in which each valid pair of options occurs at least once.
package options

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Option is one choice that a user, or the user's machines, make.
type Option string

// The options, in the order of the table's columns.
const (
	System   Option = "system"
	Family   Option = "family"
	Width    Option = "network" // compared with the /24 or /64 that the README gives the virtual address
	Balancer Option = "balancer"
	Check    Option = "check"
	Firewall Option = "firewall"
	Store    Option = "store"
	Proxy    Option = "proxy"
	Profile  Option = "profile"
	Failover Option = "failover"
)

var columns = []Option{System, Family, Width, Balancer, Check, Firewall, Store, Proxy, Profile, Failover}

// values has those of each option. The lab's kernel need not have IPVS, which Kubernetes has deprecated.
var values = map[Option][]string{
	System:   {"debian", "ubuntu-like", "rhel-like"},
	Family:   {"ipv4", "ipv6", "dual"},
	Width:    {"same", "wider"},
	Balancer: {"control-planes", "hosts"},
	Check:    {"readyz", "tcp"},
	Firewall: {"none", "ufw", "firewalld"},
	Store:    {"stacked", "etcd-hosts", "postgres"},
	Proxy:    {"iptables", "nftables"},
	Profile:  {"default", "hardened"},
	Failover: {"default", "fast"},
}

// Row has one value of each option. A row with only two options is a pair.
type Row map[Option]string

// impossible are the pairs that no cluster has: each distribution has one firewall.
var impossible = []Row{{System: "ubuntu-like", Firewall: "firewalld"}, {System: "rhel-like", Firewall: "ufw"}}

func (r Row) has(pair Row) bool {
	for option, value := range pair {
		if r[option] != value {
			return false
		}
	}
	return true
}

func (r Row) isValid() bool { return !slices.ContainsFunc(impossible, r.has) }

// String returns the values in the order of the columns.
func (r Row) String() string {
	var words []string
	for _, option := range columns {
		if r[option] != "" {
			words = append(words, r[option])
		}
	}
	return strings.Join(words, " ")
}

//go:embed table.txt
var table string

// Rows returns the table.
func Rows() ([]Row, error) {
	var rows []Row
	for line := range strings.Lines(table) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		row := Row{}
		for i, option := range columns {
			if len(words) != len(columns) || !slices.Contains(values[option], words[i]) {
				return nil, fmt.Errorf("table.txt: the row %q has no valid %s", strings.TrimSpace(line), option)
			}
			row[option] = words[i]
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// uncovered returns the valid pairs that no row has.
func uncovered(rows []Row) (pairs []Row) {
	for i, first := range columns {
		for _, second := range columns[i+1:] {
			for _, a := range values[first] {
				for _, b := range values[second] {
					pair := Row{first: a, second: b}
					if pair.isValid() && !slices.ContainsFunc(rows, func(r Row) bool { return r.has(pair) }) {
						pairs = append(pairs, pair)
					}
				}
			}
		}
	}
	return pairs
}

// complete adds rows until all pairs are covered, each time the one that covers the most.
func complete(rows []Row) []Row {
	for left := uncovered(rows); len(left) > 0; left = uncovered(rows) {
		covers := func(r Row) (n int) {
			for _, pair := range left {
				if r.has(pair) {
					n++
				}
			}
			return n
		}
		rows = append(rows, slices.MaxFunc(all(), func(a, b Row) int { return covers(a) - covers(b) }))
	}
	return rows
}

// all returns every valid row.
func all() []Row {
	rows := []Row{{}}
	for _, option := range columns {
		var longer []Row
		for _, row := range rows {
			for _, value := range values[option] {
				next := maps.Clone(row)
				if next[option] = value; next.isValid() {
					longer = append(longer, next)
				}
			}
		}
		rows = longer
	}
	return rows
}
