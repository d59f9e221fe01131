package spec

import "github.com/hactl/hactl/config"

// checkPorts refuses the fields in which a running cluster records a change of its endpoint's port.
func (l *loader) checkPorts(c *config.Cluster) {
	const fix, why = "remove it; to change the port, edit controlPlaneEndpoint", "is set by hactl"
	if c.PreviousPorts != "" {
		l.problem("previousPorts", fix, why)
	}
	if c.NextPort != 0 {
		l.problem("nextPort", fix, why)
	}
}
