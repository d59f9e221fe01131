package loadbalancer

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/listeners"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/lbfiles"
)

// PreflightPhase finds everything that would stop the phases after it, before
// anything is changed.
func PreflightPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "preflight",
		Title: "check this host",
		Reads: []string{"programs, units, ports, the configuration file"},
		Apply: func(ctx context.Context, t *Task) error {
			for _, warning := range faults.Findings(t.policyWarnings(ctx)) {
				workflow.Warn(ctx, warning.Error())
			}
			if err := preflight(ctx, t); err != nil {
				return err
			}
			return t.groupFree(ctx)
		},
	}
}

// preflight returns nil or a *faults.Fault.
func preflight(ctx context.Context, t *Task) error {
	var problems []*faults.Fault
	for _, check := range []func(context.Context) (*faults.Fault, error){t.installed, t.recentEnough, t.device, t.portsFree} {
		p, err := check(ctx)
		if err != nil {
			return err
		}
		if p != nil {
			problems = append(problems, p)
		}
	}
	if err := fault("this host cannot run "+string(t.Program)+" yet", faults.CodePreflight, problems); err != nil {
		return err
	}
	_, err := t.replaceable(ctx)
	return err
}

// installed returns a fault if a program or the unit is missing.
func (t *Task) installed(ctx context.Context) (*faults.Fault, error) {
	for _, argv := range t.Program.details().needs {
		_, err := t.Host.Probe(ctx, argv...)
		if errors.Is(err, exec.ErrNotFound) {
			return faults.CodeFailed.Fault(argv[0]+" is not installed", nil, t.Program.install()...), nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	status, err := t.Host.Services().Status(ctx, t.Program.Unit())
	if err != nil {
		return nil, err
	}
	if !status.Exists {
		return faults.CodeFailed.Fault("unit "+t.Program.Unit()+" does not exist", nil, t.Program.install()...), nil
	}
	return nil, nil
}

// listensAlready reports whether the program runs with a file of hactl's that makes
// it listen on the port.
func (t *Task) listensAlready(ctx context.Context, port uint16) (bool, error) {
	f, err := t.readFile(ctx)
	if err != nil || f.origin != lbfiles.Own || !slices.Contains(lbfiles.Ports(f.data), port) {
		return false, err
	}
	// The note is gone after a reboot, but a unit that could not listen has failed.
	noted, err := nodefiles.ReadIfExists(ctx, t.Host, loadedFile(t.Program.Unit()))
	if err != nil || noted != nil && string(noted) != checksum(f.data) {
		return false, err
	}
	status, err := t.Host.Services().Status(ctx, t.Program.Unit())
	return status.Active, err
}

// device returns a fault if the interface of the virtual address is missing.
func (t *Task) device(context.Context) (*faults.Fault, error) {
	if t.Interface == "" {
		return nil, nil
	}
	list, err := t.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the interfaces of this host: %w", err)
	}
	var names []string
	for _, i := range list {
		names = append(names, i.Name)
	}
	if slices.Contains(names, t.Interface) {
		return nil, nil
	}
	return faults.CodeFailed.Fault("this host has no interface "+t.Interface,
		errors.New("it has "+strings.Join(names, ", ")),
		"name one that it has: "+words(t.OfNode, "--interface", "loadBalancer.interface (--virtual-ip-interface)")), nil
}

// portsFree returns a fault if another program listens on one of the ports.
func (t *Task) portsFree(ctx context.Context) (*faults.Fault, error) {
	if !t.Program.Balances() {
		return nil, nil
	}
	for _, port := range t.ports() {
		if problem, err := t.portFree(ctx, port); problem != nil || err != nil {
			return problem, err
		}
	}
	return nil, nil
}

func (t *Task) portFree(ctx context.Context, port uint16) (*faults.Fault, error) {
	err := t.Listen(fmt.Sprintf(":%d", port))
	switch {
	case err == nil:
		return nil, nil
	case !errors.Is(err, syscall.EADDRINUSE):
		return listeners.Unusable(int(port), err), nil
	}
	var holders []string
	for _, l := range listeners.Find(ctx, t.Host, int(port)) {
		holders = append(holders, l.Name)
	}
	slices.Sort(holders)
	holders = slices.Compact(holders)
	if len(holders) == 1 && holders[0] == string(t.Program) {
		return nil, nil
	}
	// Only a process that may trace all others learns who listens; the unit that
	// follows the control planes may not.
	if len(holders) == 0 {
		if own, err := t.listensAlready(ctx, port); err != nil || own {
			return nil, err
		}
	}
	setting := words(t.OfNode, "--bind-port", "that of controlPlaneEndpoint (--control-plane-endpoint)")
	fixes := []string{listeners.HowToFind(int(port)), "or let clients use another port: " + setting}
	if port != t.Port {
		fixes[1] = "or, if the endpoint is to get that port, choose another; if it has left that port, give it up: " +
			words(t.OfNode, "--other-ports", "--forget-old")
	}
	what := fmt.Sprintf("port %d is taken", port)
	if len(holders) > 0 {
		what += " by " + strings.Join(holders, ", ")
	}
	if slices.Contains(holders, "kube-apiserver") {
		fixes = []string{"this is a control-plane node: choose another port for the balancer, " + words(t.OfNode, setting+", and make it that of the control-plane endpoint", setting)}
	}
	return faults.CodeFailed.Fault(what, nil, fixes...), nil
}
