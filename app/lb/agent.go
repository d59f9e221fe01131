package lb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/machine/listeners"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/lb/localbalancer"
)

// AgentInput is what Agent needs from its caller.
type AgentInput struct {
	// Remove removes the local balancer instead of installing it.
	Remove bool
	// Port is where it listens on the loopback address; 0 is the port that it has, or else
	// that of the API servers.
	Port   uint16
	DryRun bool
}

// Agent installs or removes the local balancer of this node. The kubelet restarts; if it
// does not reach the cluster then, everything is as before.
func Agent(ctx context.Context, a *app.App, in AgentInput, notify func(workflow.Event)) (*AgentResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl lb agent")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	t := m.LocalBalancer()
	t.Node, t.Port = names[0], in.Port
	list := localbalancer.InstallPhases()
	if in.Remove {
		list = localbalancer.RemovePhases()
	} else if err := m.UpdateServices(ctx, app.OnlyWarnings(notify)); err != nil {
		return nil, err
	}
	if in.Remove || localbalancer.Leaves(ctx, m.Host, in.Port) {
		if err := balancerNeeded(ctx, m); err != nil {
			return nil, err
		}
	}
	if err := workflow.Run(ctx, list, t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	if r := m.Report(); r != nil {
		return &AgentResult{DryRun: r}, nil
	}
	state, err := t.Read(ctx)
	return &AgentResult{State: state}, err
}

// balancerNeeded returns a fault if kube-proxy uses the local balancer of each worker. A
// cluster that does not answer needs none, and a control plane has its API server.
func balancerNeeded(ctx context.Context, m *app.Machine) error {
	if staticpods.ServerURL(ctx, m.Host) != "" {
		return nil
	}
	m.ConnectRunning(ctx, "", "")
	var cluster config.Cluster
	if publish.FetchOwn(ctx, m.API, wait.Busy, &cluster) != nil || cluster.APIBalancer != config.LocalBalancer {
		return nil
	}
	return faults.CodeUnsafe.Fault("kube-proxy uses the local balancer of this node",
		errors.New("the cluster has apiBalancer: local, so Services would no longer change here")).With(
		faults.AnyControlPlane.Run("to change that for all nodes, on a control plane, with "+
			"apiBalancer: endpoint in the document HighAvailability",
			"hactl apply --config FILE"),
		faults.Here.Run("to remove this node from the cluster", "hactl reset"))
}

// AgentStatus returns the state of the local balancer of this node.
func AgentStatus(ctx context.Context, a *app.App) (*AgentResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	state, err := m.LocalBalancer().Read(ctx)
	return &AgentResult{State: state}, err
}

// AgentResult is the state of the local balancer of this node.
type AgentResult struct {
	*localbalancer.State
	DryRun *report.DryRun `json:"dryRun,omitempty"`
}

// Code is 1 if the kubelet cannot reach the cluster through the local balancer.
func (r *AgentResult) Code() faults.Code { return app.FailedUnless(r.DryRun != nil || r.Healthy()) }

// Text writes the state for people.
func (r *AgentResult) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	r.Print(p)
	return p.Err
}

// AgentRun is the local balancer. It forwards connections until ctx ends. Prefer says that
// the endpoint is this node's own API server.
func AgentRun(ctx context.Context, a *app.App, port uint16, endpoint string, prefer bool, notify func(workflow.Event)) (*SyncResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	port = cmp.Or(port, config.DefaultBindPort)
	l, err := m.Serve(localbalancer.Address(port))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, faults.CodeFailed.Fault(fmt.Sprintf("port %d is in use", port), err, listeners.HowToFind(int(port)))
	}
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	agent := &localbalancer.Agent{
		Files: m.Host, Registration: endpoint, Prefer: prefer, API: m.AsKubelet, Now: m.Now,
		Report: func(kind workflow.Kind, text string) {
			notify(workflow.Event{Phase: "agent", Title: "balance between the API servers", Kind: kind, At: a.Now(), Reason: text})
		},
	}
	return &SyncResult{}, agent.Run(jobstatus.Track(ctx, m.Host, localbalancer.Unit, m.Now), l)
}
