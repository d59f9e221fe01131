package upgrade

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// session is one command's connection to this node and its cluster.
type session struct {
	output
	app *app.App
	m   *app.Machine
	// own is the URL of this node's API server, "" on a worker.
	own        string
	kubeconfig string
	// worked names the phases that have had something to do.
	worked []string
}

// output receives the titles and the events of a command.
type output struct {
	title  func(string)
	notify func(workflow.Event)
}

func eventsOnly(notify func(workflow.Event)) output { return output{func(string) {}, notify} }

func silent() output { return eventsOnly(func(workflow.Event) {}) }

// connect opens a session on m without locking it. The caller closes m.
func connect(ctx context.Context, a *app.App, m *app.Machine, kubeconfig string, out output) (*session, error) {
	own, err := m.OwnServer(ctx)
	if err != nil {
		return nil, err
	}
	m.ConnectRunning(ctx, own, kubeconfig)
	return &session{output: out, app: a, m: m, own: own, kubeconfig: kubeconfig}, nil
}

// begin opens the session of a command that changes this node, and locks the node before
// anything is read. The caller closes the session.
func begin(ctx context.Context, a *app.App, command string, in ReconfigureInput, out output) (*session, error) {
	m, err := a.Begin(ctx, in.DryRun, command)
	if err != nil {
		return nil, err
	}
	var x *session
	if err = recoverServer(ctx, m, in, out); err == nil {
		x, err = connect(ctx, a, m, in.Kubeconfig, out)
	}
	if err != nil {
		m.Close()
	}
	return x, err
}

func (x *session) close() { x.m.Close() }

// recoverServer makes this node's API server work again after an interrupted run.
func recoverServer(ctx context.Context, m *app.Machine, in ReconfigureInput, out output) error {
	if in.DryRun || staticpods.ServerURL(ctx, m.Host) == "" {
		return nil
	}
	r, err := m.Restarter(ctx, config.DefaultCertsDir, in.AllowOutage)
	if err != nil || !r.Stuck(ctx) {
		return err
	}
	out.title("start of this node's API server")
	list := []workflow.Phase[restart.Restarter]{upgrade.RecoverPhase()}
	return workflow.Run(ctx, list, r, workflow.Options{Notify: out.notify, Now: m.Now})
}

// run runs the phases that only names, or all of the list.
func (x *session) run(ctx context.Context, list []workflow.Phase[configuring], s *configuring, only ...string) error {
	notify := x.notingWork(app.Visible(list, x.notify))
	return workflow.Run(ctx, list, s, workflow.Options{Only: only, Notify: notify, Now: x.m.Now})
}

// notingWork passes events on, and adds the phases that have had something to do to x.worked.
func (x *session) notingWork(show func(workflow.Event)) func(workflow.Event) {
	return func(e workflow.Event) {
		if e.Depth == 0 && e.Kind == workflow.Finished {
			x.worked = append(x.worked, e.Phase)
		}
		show(e)
	}
}

// recorded returns the configuration of the cluster, with that of kube-proxy. It refuses a worker.
func (x *session) recorded(ctx context.Context) (*config.Cluster, error) {
	if x.own == "" {
		return nil, faults.CodeUsage.Fault("the cluster's configuration changes on a control plane, and this node is a worker", nil,
			"run it on a control plane", "then run on this node: hactl node refresh")
	}
	return x.m.Fetch(ctx, x.own)
}

// published reads the latest rollout and the configuration that goes with it.
func (x *session) published(ctx context.Context) (*rollout.Published, error) {
	p, err := rollout.ReadPublished(workflow.Reporting(ctx, "connect", x.notify, x.m.Now), x.m.API, apiLimit())
	return p, explainSilence(err)
}

// mayBegin returns a fault if a change has to wait for another one.
func (x *session) mayBegin(ctx context.Context, c app.Change) error {
	ctx = workflow.Reporting(ctx, "connect", x.notify, x.m.Now)
	return explainSilence(x.m.MayBegin(ctx, c, x.m.API))
}

// apiLimit is the default of timeouts.kubernetesAPICall.
func apiLimit() time.Duration {
	var limits config.Timeouts
	limits.Default()
	return limits.KubernetesAPI
}

func explainSilence(err error) error {
	var late *wait.TimeoutError
	if !errors.As(err, &late) {
		return err
	}
	return faults.CodeTimeout.Fault("the cluster does not answer", err, app.Access{Kubeconfigs: app.AdminKubeconfigs}.Silent()...)
}
