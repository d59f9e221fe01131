package ranges

import "net/netip"

// Route is an entry of a routing table. The kernel also has one for each address of the machine.
type Route struct {
	To netip.Prefix `json:"to"`
	// Type is "" for an ordinary route, LocalRoute for an address, or a word of ip-route(8) such as "blackhole".
	Type   string     `json:"type,omitempty"`
	Via    netip.Addr `json:"via,omitzero"`
	Device string     `json:"device,omitempty"`
	// Table is "" for the main table.
	Table string `json:"table,omitempty"`
}

// LocalRoute is the type of the route for an address of the machine itself.
const LocalRoute = "local"
