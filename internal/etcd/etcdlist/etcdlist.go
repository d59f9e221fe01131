// Package etcdlist compares the API servers' lists of etcd hosts with the members of etcd. An API server
// never learns of a change of members, so it can be left with fewer of them than anyone expects.
package etcdlist

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
)

// Fix is what to do about an outdated list.
const Fix = "Update etcd.external.endpoints, and apply the configuration; see: hactl help etcd.md replace-a-lost-etcd-host"

// Lists has the --etcd-servers of each control plane, by its name.
type Lists map[string][]string

// Outdated returns a sentence for each way in which lists differ from the members. Removed are those that have
// just left. It says nothing about a list that may reach the members through a proxy or by other names.
func (l Lists) Outdated(members, removed []etcd.Member) (sentences []string) {
	servers := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if flaw := compare(l[name], members, removed); flaw != "" {
			servers[flaw] = append(servers[flaw], name)
		}
	}
	for flaw, names := range servers {
		sentences = append(sentences, "the list of etcd hosts is outdated in the API server of "+joined(names)+": "+flaw)
	}
	slices.Sort(sentences)
	return sentences
}

func compare(urls []string, members, removed []etcd.Member) string {
	var listed []string
	for _, url := range urls {
		listed = append(listed, etcd.HostOf(url))
	}
	current := hostsOf(members...)
	if !isComparable(listed, append(hostsOf(removed...), current...)) {
		return ""
	}
	var gone, lacking []string
	for _, host := range listed {
		if !slices.Contains(current, host) {
			gone = append(gone, host)
		}
	}
	for _, m := range members {
		serves := !m.Learner && len(m.ClientURLs) > 0
		if serves && !overlaps(hostsOf(m), listed) {
			lacking = append(lacking, m.ClientURLs[0])
		}
	}
	var flaws []string
	if len(gone) > 0 {
		flaws = append(flaws, "it has "+joined(gone)+", where etcd has no member")
	}
	if len(lacking) > 0 {
		flaws = append(flaws, "it lacks "+joined(lacking))
	}
	return strings.Join(flaws, ", and ")
}

// isComparable reports whether a list names members as they name themselves, and is meant to have all of them.
func isComparable(listed, advertised []string) bool {
	for _, host := range listed {
		address, _ := netip.ParseAddr(host)
		isLocal := address.IsLoopback() || host == "localhost"
		isOfSameKind := func(other string) bool { return isAddress(other) == address.IsValid() }
		if isLocal || !slices.ContainsFunc(advertised, isOfSameKind) {
			return false
		}
	}
	return overlaps(listed, advertised)
}

func hostsOf(members ...etcd.Member) (hosts []string) {
	for _, m := range members {
		for _, url := range m.ClientURLs {
			hosts = append(hosts, etcd.HostOf(url))
		}
	}
	return hosts
}

func overlaps(a, b []string) bool {
	return slices.ContainsFunc(a, func(host string) bool { return slices.Contains(b, host) })
}

func isAddress(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

func joined(list []string) string { return textfile.Foreign(strings.Join(list, ", ")) }
