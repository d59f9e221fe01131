package node

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/ownaddress"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/node/maintenance"
)

// MaintenanceResult says in which state a command has left a machine.
type MaintenanceResult nodeinfo.Maintenance

// Text writes the result for people.
func (r *MaintenanceResult) Text(w io.Writer) error {
	p := report.To(w)
	switch r.State {
	case "drained", "stopped", "rebooting", "rebooted":
		p.Line("%s is %s. To put it back into service, run there: hactl node resume", r.Node, r.State)
	case "reloaded":
		p.Line("No component of %s has an outdated version of the files.", r.Node)
	case "adopted":
		p.Line("hactl can now replace the kubelet of %s: hactl upgrade node --kubelet --replace-kubelet", r.Node)
	case "available":
		p.Line("The workloads of %s are available.", r.Node)
	case "resumed":
		p.Line("%s is in service.", r.Node)
	default:
		p.Line("%s is %s.", r.Node, r.State)
	}
	return p.Err
}

// RebootInput is what Reboot needs from its caller.
type RebootInput struct {
	// BootID, if set, is the only boot that is ended.
	BootID string
	// Command is a shell command that runs after the drain.
	Command                string
	SkipDrain, AllowOutage bool
	DrainLimit             time.Duration
	Consent                drain.Consent
}

// Reboot takes this machine out of service and has systemd reboot it shortly after the call.
func Reboot(ctx context.Context, a *app.App, in RebootInput, notify func(workflow.Event)) (*MaintenanceResult, error) {
	m, err := a.Begin(ctx, false, nodeinfo.RebootCommand)
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s := inspect(ctx, m)
	if err := s.unreadable(); err != nil && !in.AllowOutage {
		return nil, faults.CodeUnsafe.Fault("cannot tell what this machine runs", err,
			"run this as root, or repair the files", "to accept an outage: --allow-outage")
	}
	t := s.task(ctx)
	if in.BootID != "" && in.BootID != s.BootID {
		return &MaintenanceResult{Node: t.Name, State: "rebooted"}, nil
	}
	if t.Rebooting(ctx) {
		return &MaintenanceResult{Node: t.Name, State: "rebooting"}, nil
	}
	t.Command, t.Limit, t.Consent = in.Command, in.DrainLimit, in.Consent
	t.SkipDrain, t.AllowOutage = in.SkipDrain, in.AllowOutage
	if err := s.addPods(ctx, t); err != nil {
		return nil, err
	}
	return s.run(ctx, maintenance.RebootPhases(), t, "rebooting", notify)
}

// StopInput is what Stop needs from its caller.
type StopInput struct {
	// ForRecovery says that hactl cluster recover stops the machine.
	ForRecovery bool
}

// Stop ends the control plane and the etcd of this machine, whatever that costs the cluster.
func Stop(ctx context.Context, a *app.App, in StopInput, notify func(workflow.Event)) (*MaintenanceResult, error) {
	m, err := a.Begin(ctx, false, "hactl node stop")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s := inspect(ctx, m)
	if s.Role == nodeinfo.None && s.unreadable() == nil {
		return &MaintenanceResult{Node: s.Hostname, State: "stopped"}, nil
	}
	if s.Role != nodeinfo.ControlPlane && s.Role != nodeinfo.EtcdHost {
		return nil, faults.CodeUsage.Fault("this machine is neither a control plane nor an etcd host", s.unreadable(),
			"to take a worker out of service: hactl node drain")
	}
	t := s.localTask()
	t.ForRecovery = in.ForRecovery
	if err := s.addPods(ctx, t); err != nil {
		return nil, err
	}
	return s.run(ctx, maintenance.StopPhases(), t, "stopped", notify)
}

// Resume puts this machine back into service after Drain, Reboot or Stop.
func Resume(ctx context.Context, a *app.App, limit time.Duration, notify func(workflow.Event)) (*MaintenanceResult, error) {
	const command = "hactl node resume"
	m, lock := app.NewMachine(a.Ports, false), app.NewMachine(a.Ports, false)
	defer m.Close()
	defer lock.Close()
	if err := lock.Acquire(ctx, command); err != nil {
		return nil, err
	}
	s, err := inspectFully(ctx, m)
	if err != nil {
		return nil, err
	}
	t := s.task(ctx)
	t.Limit = limit
	t.Unlock = func() {
		lock.Close()
		lock.Closers = nil
	}
	t.Lock = func(ctx context.Context) error { return lock.Acquire(ctx, command) }
	if t.Server != nil { // the endpoint may lead to machines that are still down
		t.API = t.Server
	}
	return s.run(ctx, maintenance.ResumePhases(), t, "resumed", notify)
}

// AdoptKubelet lets upgrades replace a kubelet that a package has installed. It restarts nothing.
func AdoptKubelet(ctx context.Context, a *app.App, notify func(workflow.Event)) (*MaintenanceResult, error) {
	m, err := a.Begin(ctx, false, "hactl node adopt-kubelet")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s := inspect(ctx, m)
	return s.run(ctx, maintenance.AdoptKubeletPhases(), s.localTask(), "adopted", notify)
}

// inspectFully is inspect for commands that must not act on a partial picture.
func inspectFully(ctx context.Context, m *app.Machine) (*survey, error) {
	s := inspect(ctx, m)
	if err := s.unreadable(); err != nil {
		return nil, faults.CodeFailed.Fault("cannot tell what this machine runs", err, "run this as root, or repair the files")
	}
	return s, nil
}

func (s *survey) unreadable() error {
	if len(s.Problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(s.Problems, "\n"))
}

func (s *survey) localTask() *maintenance.Task {
	return &maintenance.Task{
		Host: s.m.Host, Name: cmp.Or(s.NodeName, s.Hostname), BootID: s.BootID, Now: s.m.Now,
		Unit: s.unit, Balancers: s.balancers, Virtual: s.virtualAddress(),
		Member: s.member, Etcd: s.m.EtcdWith(s.certDir, etcd.OverlayConfig{}),
	}
}

// virtualAddress returns nil unless hactl has set up Keepalived and a load balancer on this machine.
func (s *survey) virtualAddress() *maintenance.VirtualAddress {
	address, err := netip.ParseAddr(s.LoadBalancer.VirtualIP)
	if err != nil || s.LoadBalancer.Port == 0 {
		return nil
	}
	isHere := func() bool {
		prefixes, _ := s.m.Addresses() // a machine without any has nothing to hand over
		return slices.Contains(ownaddress.Held(prefixes), address)
	}
	answers := func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, time.Second/2) // a packet that is lost during the move is repeated only after 1 s
		defer cancel()
		conn, err := s.m.DialTCP(ctx, "tcp", netip.AddrPortFrom(address, s.LoadBalancer.Port).String())
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	}
	return &maintenance.VirtualAddress{Address: address.String(), Unit: loadbalancer.Keepalived.Unit(), IsHere: isHere, Answers: answers}
}

// task is localTask with the API, on a node.
func (s *survey) task(ctx context.Context) *maintenance.Task {
	t := s.localTask()
	if s.Role != nodeinfo.ControlPlane && s.Role != nodeinfo.Worker {
		return t
	}
	own := staticpods.ServerURL(ctx, s.m.Host)
	s.m.ConnectRunning(ctx, own, "")
	t.API = s.m.API
	if own != "" {
		t.Server = s.m.DialAPI(s.m.Host, own, app.AdminKubeconfigs)
	}
	return t
}

// addPods opens the runtime where static pods are to be stopped.
func (s *survey) addPods(ctx context.Context, t *maintenance.Task) error {
	if s.unit != config.KubeletUnit || s.Role == nodeinfo.Worker {
		return nil
	}
	r, err := s.m.Restarter(ctx, s.certDir, t.AllowOutage)
	if err != nil {
		return err
	}
	t.Pods = &r.Node
	if s.Role == nodeinfo.ControlPlane {
		t.Restarter = r
	} else { // the kubelet of an etcd host does not know the member's name
		t.Pods.Name = strings.ToLower(s.Hostname)
	}
	return nil
}

func (s *survey) run(
	ctx context.Context, list []workflow.Phase[maintenance.Task], t *maintenance.Task, state string, notify func(workflow.Event),
) (*MaintenanceResult, error) {
	err := workflow.Run(ctx, list, t, workflow.Options{Notify: notify, Now: t.Now})
	switch {
	case err == nil:
		return &MaintenanceResult{Node: t.Name, State: state}, nil
	case t.API == nil:
		return nil, err
	case t.Server == nil:
		return nil, app.Access{Kubeconfigs: []string{nodefiles.Conf("kubelet.conf")}}.ExplainPhase(err)
	}
	return nil, app.Access{Kubeconfigs: app.AdminKubeconfigs}.ExplainPhase(err)
}
