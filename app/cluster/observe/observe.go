// Package observe asks the hosts for what the planner needs. It changes nothing.
package observe

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health"
)

const (
	kubeletFlagsFile = "/var/lib/kubelet/kubeadm-flags.env"
	// busyTimeout is how long the command of an earlier run may take to end.
	busyTimeout = 20 * time.Minute
	// urgentTimeout is that time for a worker or a load balancer while the control plane may be down.
	urgentTimeout = 30 * time.Second
)

type observer struct {
	fleet *fleet.Fleet
	spec  *spec.Spec
	asks  Questions
	state view.State
	// search is nil unless the hosts also look for damage.
	search *search
	// partial is the status of a control plane that does not reach the API, or nil.
	partial *health.Status
	early   *earlyStatus
	// wasBusy says that a host has reported a command that was still running.
	wasBusy atomic.Bool
}

// State returns what the hosts report. It waits for node commands that are still running.
func State(ctx context.Context, f *fleet.Fleet, s *spec.Spec, q Questions) (*view.State, error) {
	o := &observer{fleet: f, spec: s, asks: q}
	return o.observe(ctx)
}

func (o *observer) observe(ctx context.Context) (*view.State, error) {
	o.fleet.BeginStage("observe", len(o.fleet.Hosts))
	o.early = o.askEarly(ctx)
	defer o.early.abandon()
	if o.hosts(ctx); ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	var beside sync.WaitGroup
	beside.Go(func() { fleet.Each(o.fleet.Hosts, func(h *fleet.Host) { o.details(ctx, h) }) })
	beside.Go(func() { o.etcd(ctx) })
	err := o.cluster(ctx)
	beside.Wait()
	o.learnAddresses()
	c := o.state.Cluster
	isStacked := c != nil && c.Status.Datastore == nil && !c.Status.Etcd.External
	if o.asks.EtcdMove && o.state.Etcd == nil && isStacked && listsEtcdHosts(o.spec) {
		o.state.Etcd = &c.Status.Etcd // they join it, or have left it
	}
	addWitnesses(ctx, o.fleet, o.spec, &o.state)
	o.judgeAPI()
	return &o.state, cmp.Or(context.Cause(ctx), err)
}

func listsEtcdHosts(s *spec.Spec) bool {
	return slices.ContainsFunc(s.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd })
}

func (o *observer) hosts(ctx context.Context) {
	o.state.Hosts, o.state.Silent, o.state.Faults = map[string]*view.HostState{}, map[string]string{}, map[string]*faults.Fault{}
	unusable := func(name string, err error) {
		if o.state.Silent[name] = err.Error(); !fleet.IsSilence(err) {
			o.state.Faults[name] = failure.AsFault(err)
		}
	}
	for name, err := range o.fleet.Silent {
		unusable(name, err)
	}
	var mu sync.Mutex
	fleet.Each(o.fleet.Hosts, func(h *fleet.Host) {
		state := &view.HostState{Installed: h.Installed(), Offered: h.Build}
		err := o.fleet.Track(h.Name, "node facts", func() error { return o.host(ctx, h, state) })
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			o.state.Hosts[h.Name] = state
		} else {
			unusable(h.Name, err)
		}
	})
	fleet.Each(o.fleet.Plain, func(h *fleet.Host) {
		state, err := o.plainWorker(ctx, h)
		if err != nil { // the upload's error says more
			return
		}
		mu.Lock()
		defer mu.Unlock()
		o.state.Hosts[h.Name] = state
		delete(o.state.Silent, h.Name)
		delete(o.state.Faults, h.Name)
	})
}

func (o *observer) host(ctx context.Context, h *fleet.Host, state *view.HostState) error {
	asked := time.Now()
	facts := o.searchHost(ctx, h)
	if facts == nil {
		var err error
		asked = time.Now()
		facts, err = o.facts(ctx, h)
		if err != nil {
			return err
		}
	}
	state.Clock = view.ReadClock(asked, facts.Time, time.Now())
	state.Facts = *facts
	state.BootedAt = time.Now().Add(facts.BootTime.Sub(facts.Time))
	return nil
}

// details asks a host the questions that depend on its facts. The cluster is asked meanwhile, and must not need the answers.
func (o *observer) details(ctx context.Context, h *fleet.Host) {
	state := o.state.Hosts[h.Name]
	if state == nil {
		return
	}
	facts := &state.Facts
	if o.asks.Firewall && o.spec.OpenFirewall && facts.Firewall != "" && !h.Absent {
		state.FirewallClosed = o.firewallClosed(ctx, h, facts.LoadBalancer)
	}
	if o.asks.Addresses {
		state.ServerAddresses = resolve(ctx, h, view.ServerOf(facts.Kubelet.Server).Host)
	}
	if o.asks.EndpointAddresses && h.Role == spec.ControlPlane {
		state.EndpointAddresses = resolve(ctx, h, o.spec.Cluster.ControlPlaneEndpoint.Host)
	}
	if o.asks.Pods && h.Role == spec.ControlPlane {
		state.Pods = runningPods(ctx, h)
	}
	if o.asks.Settings && !h.Absent && state.InService() {
		o.settings(ctx, h, state)
	}
	switch {
	case h.Absent:
	case o.asks.Balancers && h.Role == spec.LoadBalancer && facts.LoadBalancer.Running:
		state.BalancerCurrent = o.balancerCurrent(ctx, h, facts.LoadBalancer)
	case o.asks.Labels && state.Joined() && len(o.spec.Labeling(h.Host).Initial) > 0:
		flags, _ := h.Query(ctx, fleet.Call{Argv: []string{"cat", kubeletFlagsFile}}) // no file, no flags
		state.KubeletFlags = string(flags)
	}
}

func (o *observer) factsCommand(h *fleet.Host) []string {
	args := []string{"node", "facts"}
	if o.asks.EtcdLog && (h.Role == spec.ControlPlane || h.Role == spec.Etcd) {
		args = append(args, "--etcd-log", "--diagnose", string(nodeinfo.ScopeHost))
	}
	if o.asks.Keys && h.Role == spec.ControlPlane {
		args = append(args, view.KeyFiles(o.spec)...)
	}
	if h.Role == spec.Etcd {
		args = append(args, view.EtcdCAKey, plan.EtcdUnit, plan.SnapshotTimer)
	}
	if o.asks.EtcdMove && h.Role == spec.ControlPlane {
		args = append(args, state.MovedOutManifest, plan.RetiredService)
		if o.spec.WantsEtcd {
			args = append(args, nodefiles.KineSettings, state.KineBeforeMigration)
		}
	}
	if o.asks.Addons && h.Role == spec.ControlPlane {
		for _, m := range o.spec.AllManifests() {
			args = append(args, plan.UnawaitedFileOf(m))
		}
	}
	if o.asks.Settings {
		args = append(args, nodeinfo.SettingsFile, plan.SnapshotsFile)
	}
	if h.Role.IsNode() {
		args = append(args, state.UncheckedFile, state.SuspectFile)
	}
	if o.asks.PolicyRules && h.Role.IsNode() {
		args = append(args, netpolicy.RulesFile)
	}
	if len(o.spec.DrainChecksOf(h.Host)) > 0 {
		args = append(args, plan.ChecksDueFile)
	}
	if o.asks.Addons && h.Role.IsNode() {
		args = append(args, state.UnawaitedFile)
	}
	if o.asks.Updates && h.Role.IsNode() {
		args = append(args, nodeinfo.UpdateFile)
	}
	asksSoftware := o.asks.Software || o.asks.PinnedSoftware && len(o.spec.Versions.OfHosts()) > 0
	if asksSoftware && h.Role.IsNode() {
		args = append(args, "--software")
	}
	for _, f := range o.spec.FilesOf(h.Host) {
		args = append(args, f.To)
	}
	return args
}

func (o *observer) facts(ctx context.Context, h *fleet.Host) (facts *nodeinfo.Facts, err error) {
	args, patience := o.factsCommand(h), busyTimeout
	if o.asks.ShortPatience && h.Role.Untrusted() {
		patience = urgentTimeout
	}
	err = fleet.Retry(ctx, patience, func() (bool, error) {
		if facts, err = askFacts(ctx, o.spec, h, args...); err != nil || facts.Busy == "" {
			return false, err
		}
		o.wasBusy.Store(true)
		busy := "another command is still running: " + textfile.Foreign(facts.Busy)
		o.fleet.Notify(fleet.Event{Kind: workflow.Progress, Host: h.Name, Step: "node facts", Reason: busy})
		return true, faults.CodeTimeout.Fault(busy, nil, "wait for it, or stop it")
	})
	return facts, err
}

// settings asks what node configure would change, unless the file has never set anything.
func (o *observer) settings(ctx context.Context, h *fleet.Host, state *view.HostState) {
	wanted := o.spec.Settings(h.Host)
	if wanted.Empty() && wanted.CRISocket+wanted.PatchesDir == "" && state.Files[nodeinfo.SettingsFile] == "" {
		return
	}
	var out []byte
	input, err := json.Marshal(wanted)
	if err == nil {
		out, err = h.Query(ctx, fleet.Call{Argv: append(plan.ConfigureCommand(), "--dry-run"), Stdin: bytes.NewReader(input)})
	}
	if err = cmp.Or(err, json.Unmarshal(out, &state.Settings)); err != nil {
		state.SettingsFault = failure.AsFault(err)
	}
}

// balancerCurrent is false after an error, which the real command then reports.
func (o *observer) balancerCurrent(ctx context.Context, h *fleet.Host, lb nodeinfo.LoadBalancer) bool {
	writes := func(c report.MachineChange) bool { return c.Action == "write" }
	for _, args := range plan.BalancerCommands(o.spec, plan.RouterIDOf(lb), plan.OtherPortsOf(o.spec, lb.Ports())) {
		result, err := fleet.Ask[struct{ DryRun report.DryRun }](ctx, h, append(args, "--dry-run")...)
		if err != nil || slices.ContainsFunc(result.DryRun.Machine, writes) {
			return false
		}
	}
	return true
}

// firewallClosed is true after an error, which the real command then reports.
func (o *observer) firewallClosed(ctx context.Context, h *fleet.Host, lb nodeinfo.LoadBalancer) bool {
	var result struct{ DryRun report.DryRun }
	var out []byte
	args, input, err := plan.FirewallCommand(o.spec, h.Host, plan.OtherPortsOf(o.spec, lb.Ports()))
	if err == nil {
		out, err = h.Query(ctx, fleet.Call{Argv: slices.Concat([]string{"hactl"}, args, []string{"--dry-run"}), Stdin: bytes.NewReader(input)})
	}
	return err != nil || json.Unmarshal(out, &result) != nil || len(result.DryRun.Machine) > 0
}
