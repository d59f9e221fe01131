package readdress

import (
	"net/netip"
	"regexp"
	"slices"
)

var twoNodeAddresses = regexp.MustCompile(`(--node-ip[= ]["']?)([0-9a-fA-F.:]+),([0-9a-fA-F.:]+)`)

// withoutLostSecond drops the address of the other IP family from a kubelet's node-ip, if the machine has lost that too.
// The kubelet would otherwise refuse both (kubernetes v1.37, pkg/kubelet/nodestatus/setters.go).
func withoutLostSecond(text string, held []netip.Addr) string {
	isHeld := func(text string) bool {
		address, err := netip.ParseAddr(text)
		return err == nil && slices.Contains(held, address)
	}
	return twoNodeAddresses.ReplaceAllStringFunc(text, func(flag string) string {
		parts := twoNodeAddresses.FindStringSubmatch(flag)
		if isHeld(parts[2]) && !isHeld(parts[3]) {
			return parts[1] + parts[2]
		}
		return flag
	})
}
