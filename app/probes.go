package app

import (
	"context"
	"errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/flagcheck"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// ProbesCheck is the preflight check of settings that are known to fail the kubelet's probes. Recorded returns the
// configuration that the cluster has so far; it is nil for init, and only called if something would be refused.
func (m *Machine) ProbesCheck(t *NodeTasks, c *config.Init, recorded func(context.Context) (*config.Cluster, error)) faults.Check {
	return faults.Check{Name: flagcheck.ProbesCheck, Run: func(ctx context.Context) error {
		n, err := started(ctx, c, &t.ControlPlane, nil)
		if err != nil {
			return nil // the check of the components reports why
		}
		machine := m.probedMachine(ctx)
		found := n.JudgeProbes(machine)
		if len(found.Problems) > 0 && recorded != nil {
			if machine.Cluster, err = recorded(ctx); err != nil {
				return err
			}
			found = n.JudgeProbes(machine)
		}
		var errs []error
		for _, p := range found.Warnings {
			errs = append(errs, faults.Warningf("%s", p))
		}
		for _, p := range found.Problems {
			why := errors.New(p.Path + ": " + p.What)
			errs = append(errs, faults.CodePreflight.Fault("a component would fail the kubelet's probes", why, p.Fix))
		}
		return errors.Join(errs...)
	}}
}

func (m *Machine) probedMachine(ctx context.Context) flagcheck.Machine {
	machine := flagcheck.Machine{Read: func(file string) []byte {
		data, _ := m.Host.ReadFile(ctx, file) // another check reports a missing file
		return data
	}}
	for _, name := range staticpods.Components() {
		if pod, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, name); err == nil {
			machine.Manifests = append(machine.Manifests, pod)
		}
	}
	return machine
}

// probeWarnings is for callers that cannot tell whether the cluster exists, or whether its probes are changed afterwards.
func probeWarnings(n *flagcheck.Node, m flagcheck.Machine) []config.Problem {
	if n.Config.Node.Ignores(flagcheck.ProbesCheck) {
		return nil
	}
	found := n.JudgeProbes(m)
	return append(found.Warnings, found.Problems...)
}
