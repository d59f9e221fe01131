package nodeinfo

import "github.com/hactl/hactl/internal/faults"

// DNSCollision is a rule for CoreDNS that also selects the DNS pods of the nodes, and does not work with them.
type DNSCollision struct {
	// What names the rule, and Effect says what goes wrong.
	What   string `json:"what"`
	Effect string `json:"effect"`
	// Command narrows the rule's selector.
	Command string `json:"command"`
}

// String returns the rule with its effect.
func (c DNSCollision) String() string { return c.What + "; " + c.Effect }

// Fix returns the command as an action.
func (c DNSCollision) Fix() faults.Action {
	return faults.AnyControlPlane.Run("narrow its selector, also in its manifest or chart", c.Command)
}
