package status

import (
	"strings"

	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// addNodeDNS reports on the DNS pods of the nodes. A collision needs attention only where they exist.
func addNodeDNS(s *health.Status, dns *nodeinfo.NodeDNS) {
	s.NodeDNS = dns
	if dns == nil {
		return
	}
	if len(dns.Differences) > 0 {
		f := faults.Finding{Code: faults.NodeDNSWrong, What: "the DNS pods of the nodes are not as failover asks for", Why: strings.Join(dns.Differences, "\n")}
		fix := faults.AnyControlPlane.Run("", "hactl init phase addon "+failover.DNSPhase).OrFromFile("hactl cluster apply")
		s.Findings = append(s.Findings, f.With(fix))
	}
	for _, c := range dns.Collisions {
		if dns.Installed {
			s.Findings = append(s.Findings, faults.Finding{Code: faults.NodeDNSWrong, What: c.What, Why: c.Effect}.With(c.Fix()))
		} else {
			s.Advise(c.Fix().Under(failover.NoDNS(c.String())))
		}
	}
	if dns.LeftOut != "" && len(dns.Collisions) == 0 {
		s.Advice = s.Advice.And(failover.NoDNS(dns.LeftOut))
	}
}
