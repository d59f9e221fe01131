package preflight

import (
	"context"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// JoinPhase is the first phase of a join. Its failure is a *Report.
func JoinPhase() workflow.Phase[Task] {
	p := phase("check that this machine can join the cluster", (*inspection).joinChecks, "certificate-key", "certificate-key-file", "cri-socket")
	p.Worker, p.Reads = true, []string{"the machine", "the container runtime", "the cluster's other control planes"}
	return p
}

// RequireRoot is the check of JoinPhase that need not wait for the cluster. Its failure is a *Report.
func RequireRoot(ctx context.Context, h host.Host, ignore []string) error {
	t := (&Task{Host: h, Ignore: ignore}).withDefaults()
	return Require(ctx, ignore, faults.Check{Name: isPrivilegedUser, Run: t.inspect(ctx, false).privileged})
}

// joinChecks are the checks of a join. A control plane is checked as init
// does it, and for its way to the others.
func (i *inspection) joinChecks() []faults.Check {
	if !i.Worker {
		list := i.initChecks()
		if i.Peers != nil {
			list = append(list, faults.Check{Name: "Peers", Run: i.peers})
		}
		return list
	}
	list := append([]faults.Check{{Name: isPrivilegedUser, Run: i.privileged}, {Name: "ClockSane", Run: i.clock}}, i.commonChecks()...)
	list = append(list, i.portChecks(port{number: kubeletPort, component: "kubelet"})...)
	list = append(list, i.absentChecks(i.Absent, "this machine is, or was, a node of another cluster",
		faults.Here.Run("if it should be one no longer", "hactl reset"))...)
	list = append(list, faults.Check{Name: "Firewalld", Run: i.firewall})
	list = append(list, faults.Check{Name: "HTTPProxy", Run: i.proxied}, faults.Check{Name: "HTTPProxyCIDR", Run: i.proxiedSubnets})
	return append(list, i.forwardingChecks()...)
}
