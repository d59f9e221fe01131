package nodeinfo

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// KubeVIP is the kube-vip of one control plane. The user installs it, and it holds an address of the API.
type KubeVIP struct {
	// Node is "" in a host's facts.
	Node string `json:"node,omitempty"`
	// Manifest is its file, which only the host's facts know.
	Manifest string `json:"manifest,omitempty"`
	// DaemonSet is "" for a static pod.
	DaemonSet string `json:"daemonSet,omitempty"`
	// Container is its name in the pod.
	Container string `json:"container"`
	// Addresses are IP addresses or DNS names. There are none if its pod does not state them.
	Addresses []string `json:"addresses,omitempty"`
	// State is "running", "starting", "keeps exiting" or "not running". Works says that it is the first.
	// It can take the address only while the API server of its host works, too.
	State string `json:"state"`
	Works bool   `json:"works"`
	// Holds says that it has the address now.
	Holds bool `json:"holds"`
	// HandoverSeconds is how long another host may take to get an address that was released. It is zero
	// if no holder is elected: then each host that works holds the address.
	HandoverSeconds int `json:"handoverSeconds,omitempty"`
}

// MayServe reports whether clients of one of these IP addresses or DNS names may depend on it. It is
// false only if IP addresses on both sides show that they do not.
func (k KubeVIP) MayServe(hosts ...string) bool {
	if len(k.Addresses) == 0 {
		return true
	}
	return slices.ContainsFunc(hosts, func(host string) bool {
		return slices.ContainsFunc(k.Addresses, func(own string) bool {
			a, ownErr := netip.ParseAddr(own)
			b, hostErr := netip.ParseAddr(host)
			return ownErr != nil || hostErr != nil || a == b.Unmap()
		})
	})
}

// Summary returns its state for people.
func (k KubeVIP) Summary() string {
	if k.Holds {
		return k.State + ", holds the address"
	}
	return k.State
}

// Address returns its addresses for people.
func (k KubeVIP) Address() string {
	return cmp.Or(strings.Join(k.Addresses, ","), "an unknown address")
}
