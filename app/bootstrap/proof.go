package bootstrap

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	appcheck "github.com/hactl/hactl/app/check"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/flagcheck"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane/ready"
	"github.com/hactl/hactl/phases/health/check"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// proveStart ends a whole and real run on a control plane with the kubelet's probes.
func proveStart(ctx context.Context, m *app.Machine, t *ready.Task, node *config.Node, o workflow.Options) error {
	if m.Files != nil || len(o.Only) > 0 {
		return nil
	}
	ctx = workflow.Reporting(ctx, "probes", o.Notify, m.Now)
	if node.Ignores(flagcheck.ProbesCheck) {
		t.WarnOfProbes(ctx)
		return nil
	}
	return t.Prove(ctx)
}

// checkNode proves that pods work on this node. It runs after all phases, so that its failure rolls
// nothing back.
func checkNode(ctx context.Context, a *app.App, c *config.Init, notify func(workflow.Event)) (*check.Result, error) {
	r, err := appcheck.Check(ctx, a, appcheck.Input{OwnNode: true, Limit: min(c.Timeouts.ControlPlane, appcheck.LongestLimit)}, notify)
	if err == nil {
		err = r.Blaming(c.Node.Name).Err(c.Node.Name + " is part of the cluster, but pods do not work on it as they should")
	}
	if fault, is := errors.AsType[*faults.Fault](err); is {
		fault.Fixes = fault.Fixes.And("then check again: hactl check", "init and join can be repeated, and then show their result")
	}
	return r, err
}

// wantsCheck reports whether a run is a whole and real one. With skipped phases, the user completes
// the node.
func wantsCheck(asked bool, m *app.Machine, o workflow.Options) bool {
	harmless := func(path string) bool { return path == "preflight" || path == "show-join-command" }
	return asked && m.Files == nil && len(o.Only) == 0 && !slices.ContainsFunc(o.Skip, func(p string) bool { return !harmless(p) })
}

// joinPodNetwork opens the port of the cluster's pod network, which a node learns of only after it has
// joined, and checks the node.
func (j *joiner) joinPodNetwork(ctx context.Context, a *app.App, p *preparation, o workflow.Options, r *Joined) (err error) {
	opens, checks := p != nil && p.task.OpenFirewall, wantsCheck(j.in.Check, j.Machine, o)
	if j.Files != nil || len(o.Only) > 0 || !opens && !checks {
		return nil
	}
	api := j.DialAPI(j.Host, "", []string{nodefiles.Conf("kubelet.conf")})
	network, err := check.PodNetwork(ctx, api, j.Host, j.config.Node.Name)
	if r.lacksNetwork = network == ""; err != nil || r.lacksNetwork {
		return err
	}
	if opens && strings.Contains(network, "flannel") {
		p.task.Flannel = true
		if err := workflow.Run(ctx, []workflow.Phase[prepare.Task]{prepare.FirewallPhase()}, &p.task, workflow.Options{Notify: o.Notify, Now: o.Now}); err != nil {
			return err
		}
	}
	if checks {
		r.Check, err = checkNode(ctx, a, j.config, o.Notify)
	}
	return err
}

// warningLog remembers the warnings of a run that can explain a time-out.
type warningLog []string

// explaining are parts of such warnings.
var explaining = []string{" is active; ", "through the proxy", "SELinux", "nameserver", "cgroup driver cgroupfs", "cgroup driver systemd"}

func (l *warningLog) record(notify func(workflow.Event)) func(workflow.Event) {
	return func(e workflow.Event) {
		if e.Kind == workflow.Warning && slices.ContainsFunc(explaining, func(part string) bool { return strings.Contains(e.Reason, part) }) {
			*l = append(*l, e.Reason)
		}
		notify(e)
	}
}

// explain repeats the warnings in the error of a time-out, minutes after they were shown.
func (l warningLog) explain(err error) error {
	if err == nil || len(l) == 0 {
		return err
	}
	x := app.Explain(err)
	if x.Code != faults.CodeTimeout {
		return err
	}
	fault := x.Code.Fault(x.What, nil)
	if x.Why != "" {
		fault.Why = errors.New(x.Why)
	}
	for _, warning := range l {
		fault.Fixes = fault.Fixes.And("this warning may explain it: " + warning)
	}
	fault.With(x.Fix...)
	return &faults.PhaseError{Phase: x.Phase, Err: fault}
}
