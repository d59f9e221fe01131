package preflight

import (
	"context"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/resolver"
	"github.com/hactl/hactl/internal/node/runtimeconf"
)

// environmentChecks find machines on which init or join would end well, and pods would not work.
func (i *inspection) environmentChecks() []faults.Check {
	if i.Cluster == nil {
		return nil
	}
	return []faults.Check{
		{Name: runtimeconf.CheckName, Run: func(ctx context.Context) error {
			status, err := i.runtime()
			if err != nil {
				return nil // another check reports why
			}
			return i.unlessRunning(runtimeconf.Driver(ctx, i.Host, status, i.Cluster))
		}},
		{Name: resolver.CheckName, Run: func(ctx context.Context) error {
			fault := resolver.Loop(ctx, i.Host, i.Cluster.Kubelet.ResolverConfig)
			switch {
			case fault == nil || i.Cluster.DNS.Disabled:
				return nil
			case i.Joining: // the cluster's Corefile may forward elsewhere
				return faults.WarningError(fault.Error())
			}
			return i.unlessRunning(fault)
		}},
	}
}

// unlessRunning makes a warning of a fault if an earlier run has got past it, or patches may correct it.
func (i *inspection) unlessRunning(fault *faults.Fault) error {
	switch {
	case fault == nil:
		return nil
	case i.resumed || i.Patched:
		return faults.WarningError(fault.Error())
	}
	return fault
}
