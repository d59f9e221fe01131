package etcd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/etcdmaintenance"
	"github.com/hactl/hactl/phases/health"
)

// UpkeepInput is what the upkeep of etcd needs from its caller.
type UpkeepInput struct {
	HostInput
	etcdmaintenance.Choices
}

// DefragPhases is etcd defrag, and etcd alarm disarm, from top to bottom.
func DefragPhases() []workflow.Phase[etcdmaintenance.Task] { return etcdmaintenance.DefragPhases() }

// Defrag makes the databases of all members of this machine's etcd as small as their
// data allows. Title gets the title of the run, notify its events.
func Defrag(ctx context.Context, a *app.App, in UpkeepInput, title func(string), notify func(workflow.Event)) (*etcdmaintenance.Result, error) {
	return maintain(ctx, a, "defrag", etcdmaintenance.DefragPhases(), in, title, notify)
}

// Disarm makes a full etcd accept writes again; one that is not full stays as it is.
// See Defrag.
func Disarm(ctx context.Context, a *app.App, in UpkeepInput, title func(string), notify func(workflow.Event)) (*etcdmaintenance.Result, error) {
	in.Repair = true
	return maintain(ctx, a, "alarm disarm", etcdmaintenance.DefragPhases(), in, title, notify)
}

// Compact discards the superseded revisions of this machine's etcd. See Defrag.
func Compact(ctx context.Context, a *app.App, in UpkeepInput, title func(string), notify func(workflow.Event)) (*etcdmaintenance.Result, error) {
	return maintain(ctx, a, "compact", etcdmaintenance.CompactPhases(), in, title, notify)
}

// MoveLeader makes another member the leader of this machine's etcd. See Defrag.
func MoveLeader(ctx context.Context, a *app.App, in UpkeepInput, title func(string), notify func(workflow.Event)) (*etcdmaintenance.Result, error) {
	return maintain(ctx, a, "member move-leader", etcdmaintenance.LeaderPhases(), in, title, notify)
}

func maintain(ctx context.Context, a *app.App, verb string, list []workflow.Phase[etcdmaintenance.Task], in UpkeepInput, title func(string), notify func(workflow.Event)) (_ *etcdmaintenance.Result, err error) {
	h, err := openHoster(ctx, a.Ports, in.HostInput)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	if err := h.Acquire(ctx, "hactl etcd "+verb); err != nil {
		return nil, err
	}
	access, stacked, err := h.access(ctx)
	if err != nil {
		return nil, err
	}
	cluster, hangUp, err := h.EtcdWith(access.CertDir, etcd.OverlayConfig{})(ctx, access.Endpoints)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	t := &etcdmaintenance.Task{Etcd: cluster, Data: access.Data, Limit: h.memberTask().Timeouts.Etcd, Choices: in.Choices}
	t.Host, t.DataDir = h.Host, access.DataDir
	if stacked && !in.DryRun {
		t.Turn = h.turn
	}
	title("etcd " + verb)
	if err := workflow.Run(ctx, list, t, workflow.Options{Notify: notify, Now: h.Now}); err != nil {
		return nil, err
	}
	return t.Result(ctx, in.DryRun), nil
}

// turn is that of a control plane: the others change no member meanwhile. It has no API if
// none answers.
func (h *Hoster) turn(ctx context.Context) membership.Turn {
	limits := h.memberTask().Timeouts
	t := membership.Turn{
		Now: h.Now, What: "this node may defragment etcd", Again: "then run the same command again",
		Limit: 2*limits.ControlPlane + 2*limits.Etcd, // as for a restart
	}
	names, err := h.Names(ctx)
	if err == nil && h.OpenNearAPI(ctx, "", app.Access{Kubeconfigs: app.AdminKubeconfigs}) == nil {
		t.Name, t.API = names[0], h.API
	}
	return t
}

// access returns how to reach the etcd that this machine has a member of or, on a control
// plane without one, that its API server uses. Stacked says that the members are on
// control planes.
func (h *Hoster) access(ctx context.Context) (a health.EtcdAccess, stacked bool, err error) {
	t := h.memberTask()
	runtime, err := t.Installed(ctx)
	if err != nil {
		return a, false, err
	}
	if runtime != "" {
		a.CertDir, a.DataDir = h.In.CertDir, h.In.DataDir
		if a.Endpoints, err = t.KnownURLs(ctx); err == nil {
			a.Data, err = t.Data(ctx)
		}
		return a, false, err
	}
	if err := h.NoEtcd(ctx); err != nil {
		return a, false, err
	}
	a = health.LocalEtcd(ctx, h.Host)
	if len(a.Endpoints) == 0 {
		return a, false, faults.CodeUsage.Fault("this machine has neither an etcd member nor an API server", nil,
			"run this on a control plane, or on a host that hactl etcd init or join set up")
	}
	if a.External != nil {
		h.DialEtcd = func(ctx context.Context, files host.Files, _ string, _ []string) (etcd.Cluster, func() error, error) {
			return h.DialExternalEtcd(ctx, files, a.External)
		}
	}
	return a, a.External == nil, nil
}

// Members lists the members of this machine's etcd.
func Members(ctx context.Context, a *app.App, in HostInput) (*MembersResult, error) {
	s, err := Status(ctx, a, in)
	if err == nil && s.Error != "" {
		err = faults.CodeFailed.Fault("cannot read the members of etcd", errors.New(s.Error), "see what is wrong: hactl etcd status")
	}
	if err != nil {
		return nil, err
	}
	return &MembersResult{Members: s.Members}, nil
}

// Alarms lists the members of this machine's etcd that raise an alarm.
func Alarms(ctx context.Context, a *app.App, in HostInput) (*MembersResult, error) {
	r, err := Members(ctx, a, in)
	if err == nil {
		r.Members = slices.DeleteFunc(r.Members, func(m health.Member) bool { return len(m.Alarms) == 0 })
	}
	return r, err
}

// MembersResult are members of an etcd cluster.
type MembersResult struct {
	Members []health.Member `json:"members"`
}

// Text writes the result for people.
func (r *MembersResult) Text(w io.Writer) error {
	p := report.To(w)
	if len(r.Members) == 0 {
		p.Line("No member raises an alarm.")
		return p.Err
	}
	const row = "%-16s  %-20s  %-8s  %-15s  %s"
	p.Line(row, "ID", "MEMBER", "ROLE", "ADDRESS", "ALARMS")
	for _, m := range r.Members {
		p.Line(row, m.ID, cmp.Or(m.Name, "-"), cmp.Or(m.Role, "-"), m.Address, cmp.Or(strings.Join(m.Alarms, ","), "-"))
	}
	return p.Err
}
