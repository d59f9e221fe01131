package upgrade

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// ReconfigureInput is what all use cases need that give a node the cluster's configuration.
type ReconfigureInput struct {
	DryRun bool
	// AllowOutage restarts components even if clients notice it.
	AllowOutage bool
	// Kubeconfig is an administrator's file; "" means this node's.
	Kubeconfig      string
	IgnorePreflight []string
	// Unsigned keeps the timers of the other nodes from following a change that begins here.
	Unsigned bool
}

// ApplyInput is what Apply needs from its caller.
type ApplyInput struct {
	ReconfigureInput
	// Given is the configuration in a file, Kinds are the kinds of its documents.
	Given *config.Cluster
	Kinds []string
	// MoveEtcd lets the API servers change between stacked and external members of one etcd.
	MoveEtcd bool
}

// reconfiguration is a change of the cluster's configuration.
type reconfiguration struct {
	from, to *config.Cluster
	// server is the URL at which clients reached the cluster before the change, "" if it
	// does not change; forget forgets such a URL of an earlier change.
	server string
	forget bool
}

// addons gives the addons their new settings, which are also in complete with defaults. An
// addon that is missing stays so unless the change enables it.
func (r *reconfiguration) addons(c, complete *config.Cluster) {
	c.KubeProxy, c.KubeProxyGiven = complete.KubeProxy, complete.KubeProxyGiven
	c.ProxyDisabled = r.to.ProxyDisabled || c.ProxyDisabled && !r.from.ProxyDisabled
	c.DNS.Disabled = r.to.DNS.Disabled || c.DNS.Disabled && !r.from.DNS.Disabled
}

func (r *reconfiguration) target() target { return target{cluster: r.to, change: r} }

// Apply changes the configuration of the cluster, and gives it to this control plane. The
// other nodes follow with Refresh. Title gets the title of the run, notify its events.
func Apply(ctx context.Context, a *app.App, in ApplyInput, title func(string), notify func(workflow.Event)) (*ReconfigureResult, error) {
	x, err := begin(ctx, a, "hactl apply", in.ReconfigureInput, output{title, notify})
	if err != nil {
		return nil, err
	}
	defer x.close()
	from, err := x.recorded(ctx)
	if err != nil {
		return nil, err
	}
	to, changes, err := in.wanted(from)
	if err != nil {
		return nil, err
	}
	if changes, err = x.holdFailover(ctx, from, to, changes); err != nil {
		return nil, err
	}
	if len(changes) == 0 {
		to = from // an interrupted run may have changed it
	}
	if err := x.checkBalancers(ctx, from, to); err != nil {
		return nil, err
	}
	x.warnOfProfile(from, to)
	x.warnOfStaleTokens(ctx, from, to)
	r, err := x.reconfigure(ctx, in.ReconfigureInput, &reconfiguration{from: from, to: to})
	if r != nil {
		r.Changes = changes
		r.Again = failover.LevelOf(to) == failover.Kubelets
		for _, warning := range failover.Warnings(to) {
			notify(x.m.Warning(warning))
		}
		if advice := atrest.Advice(to); advice != "" {
			warning := x.m.Warning(advice)
			if to.WantsEncryption() && atrest.ModeOf(to) == atrest.Disabled {
				warning.Code = nodeinfo.WarnEncryptionOff
			}
			notify(warning)
		}
	}
	return r, err
}

// checkBalancers returns a fault if kube-proxy is to use local balancers that some workers do
// not have.
func (x *session) checkBalancers(ctx context.Context, from, to *config.Cluster) error {
	if from.APIBalancer == to.APIBalancer || to.APIBalancer != config.LocalBalancer {
		return nil
	}
	at, err := config.ParseHostPort(strings.TrimPrefix(x.own, "https://"))
	if err != nil {
		return err
	}
	return localbalancer.Lacking(ctx, x.m.API, at.Port)
}

// ClusterConfig returns the configuration of the cluster as a file for Apply.
func ClusterConfig(ctx context.Context, a *app.App, kubeconfig string) ([]byte, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	x, err := connect(ctx, a, m, kubeconfig, silent())
	if err != nil {
		return nil, err
	}
	c, err := x.recorded(ctx)
	if err != nil {
		return nil, err
	}
	return rollout.Documents(c)
}

// reconfigure begins a rollout on this control plane.
func (x *session) reconfigure(ctx context.Context, in ReconfigureInput, change *reconfiguration) (*ReconfigureResult, error) {
	p, err := x.published(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := fetchCluster(ctx, x.m, p.API, apiLimit(), x.notify); err != nil { // for its warnings
		return nil, err
	}
	s, err := x.rolloutTasks(ctx, in, change.target(), p)
	if err != nil {
		return nil, err
	}
	s.leaveAlone(x.m.API, s.adopted.Leave) // this run writes the configuration, too
	if err := x.keepProxyServer(ctx, s, change, p.Rollout.Servers()); err != nil {
		return nil, err
	}
	s.rollout.From, s.rollout.To = change.from, change.to
	s.rollout.Server, s.rollout.Forget = change.server, change.forget
	s.rollout.Unsigned = in.Unsigned
	s.Preflight.Extra = append(s.Preflight.Extra, changeChecks(x.m, s.config, change)...)
	s.Preflight.Extra = append(s.Preflight.Extra, addons.AdmissionCheck(&s.addons), x.effectCheck(&s.common, change))
	if err := x.readAddons(ctx, &s.common); err != nil {
		return nil, err
	}
	list := reconfigurePhases()
	recordPortFirst(list, change)
	if rollout.WidensPods(change.from, change.to) {
		s.widening = podnetwork.Widening{
			Host: x.m.Host, API: x.m.API, From: change.from.Networking.PodSubnets, To: change.to.Networking.PodSubnets, DryRun: in.DryRun,
		}
		widen := workflow.Lift(podnetwork.WidenPhase(), func(s *configuring) *podnetwork.Widening { return &s.widening })
		list = slices.Insert(list, len(checkPhases()), widen)
	}
	return x.runRollout(ctx, list, s)
}

// rolloutTasks makes the tasks that begin or follow a rollout, unless they would undo a
// manual change.
func (x *session) rolloutTasks(ctx context.Context, in ReconfigureInput, to target, p *rollout.Published) (*configuring, error) {
	if err := x.mayBegin(ctx, app.Reconfiguration); err != nil {
		return nil, err
	}
	signed, err := p.Verify(ctx, x.m.Host, x.m.Now())
	if err != nil {
		signed = x.m.Now() // what a user applies outdates all that was signed before
	}
	kept, err := x.refuseByHand(ctx, to, p.Rollout)
	if err != nil {
		return nil, err
	}
	s, err := x.configTasks(ctx, in, to)
	if err == nil && len(kept) > 0 {
		err = x.keepAddonEdits(ctx, s, to, p.Rollout)
	}
	if err != nil {
		return nil, err
	}
	s.rollout.ID, s.rollout.Signed = p.Rollout.Current(), signed
	s.local.Earlier = p.Rollout.Servers()
	if to.change != nil && to.change.server != "" {
		s.local.Earlier = append(s.local.Earlier, to.change.server)
	}
	s.local.Restart = s.Kubelet.Restart
	s.local.Reach = func(ctx context.Context, url string) error { return leadsToCluster(ctx, x.m, url) }
	s.Kubeconfig.Earlier = s.local.Earlier
	s.moved = localbalancer.Move{Host: x.m.Host, From: s.local.Earlier, To: s.local.Endpoint}
	return s, nil
}

func (x *session) runRollout(ctx context.Context, list []workflow.Phase[configuring], s *configuring) (r *ReconfigureResult, err error) {
	x.title("configuration of " + s.Kubelet.Node.Name)
	if err := x.run(ctx, list, s); err != nil {
		return nil, err
	}
	r = &ReconfigureResult{Node: s.Kubelet.Node.Name, DryRun: x.m.Report()}
	if !s.pods.Worker {
		r.Remaining, err = remaining(ctx, x.m)
	}
	return r, err
}

// remaining returns the nodes that still have an earlier configuration.
func remaining(ctx context.Context, m *app.Machine) ([]string, error) {
	latest, err := rollout.Read(ctx, m.API, apiLimit())
	if err != nil {
		return nil, err
	}
	nodes := &kube.NodeMetaList{}
	err = m.API.List(ctx, nodes, "", "")
	return latest.Remaining(nodes.Items), err
}

// leadsToCluster returns why clients cannot use a URL.
func leadsToCluster(ctx context.Context, m *app.Machine, url string) error {
	file := nodefiles.Conf("admin.conf")
	if !nodefiles.Any(ctx, m.Host, file) {
		file = nodefiles.Conf("kubelet.conf")
	}
	api := m.DialAPI(m.Host, url, []string{file})
	// A load balancer may send the first connection to a server that is busy or restarts.
	err := wait.For(ctx, wait.Busy, wait.Succeeds("an API server is ready", app.Readiness(api), kube.Temporary))
	if err != nil {
		return faults.CodePreflight.Fault("no API server of this cluster answers at "+url, err, "see why: hactl lb check "+strings.TrimPrefix(url, "https://"))
	}
	return nil
}

// ReconfigureResult is the result of Apply, Refresh and SetEndpoint.
type ReconfigureResult struct {
	Node string `json:"node"`
	// Changes are the settings that this run has changed for the whole cluster.
	Changes []rollout.Change `json:"changes,omitempty"`
	// Remaining are the nodes that still have the earlier configuration.
	Remaining []string `json:"remaining,omitempty"`
	// Again says that a change of failover takes another run, once no node remains.
	Again bool `json:"again,omitempty"`
	// Untouched says that a refresh has found the node's files right for a configuration that it lacked.
	Untouched bool `json:"untouched,omitempty"`
	// Unnamed are control planes whose certificates lack the name of a new endpoint, or whose
	// load balancers lack its port, so that clients do not use it yet.
	Unnamed []string       `json:"controlPlanesWithoutName,omitempty"`
	DryRun  *report.DryRun `json:"dryRun,omitempty"`
}

// Code is 1 if the same command has to run again.
func (r *ReconfigureResult) Code() faults.Code { return app.FailedUnless(len(r.Unnamed) == 0) }

// Text writes the result for people.
func (r *ReconfigureResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, c := range r.Changes {
		p.Line("%s: %s → %s", c.Setting, cmp.Or(c.From, "not set"), cmp.Or(c.To, "not set"))
	}
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	p.Line("")
	switch {
	case len(r.Unnamed) > 0:
		p.Line("%s is ready for the new endpoint. Clients use it as soon as", r.Node)
		p.Line("the other control planes are, too. On each of these, run: hactl node refresh")
		p.Line("  %s", strings.Join(r.Unnamed, ", "))
		p.Line("Then run the same command again.")
	case len(r.Remaining) > 0:
		p.Line("%s has the new configuration. On each of these nodes, run: hactl node refresh", r.Node)
		p.Line("  %s", report.Names(r.Remaining, report.Most))
	default:
		p.Line("%s has the configuration of the cluster.", r.Node)
	}
	if r.Again {
		p.Line("The kubelets and the grace period change in turn. Once all nodes have this step, run the same command again.")
	}
	return p.Err
}
