package etcdmove

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Optional parts of kubespray.
const (
	// renewalTimer runs a kubeadm that hactl does not upgrade, and then removes all pods of the control plane by force.
	renewalTimer = "k8s-certs-renew.timer"
	eventsUnit   = "etcd-events.service"
)

// Takeover turns a member that runs as a service on this control plane into a static pod. It keeps
// its ID and its data, because a second member could not use the same ports.
type Takeover struct {
	*Task
	// Local are the settings of the pod, and Write writes its manifest.
	Local *config.LocalEtcd
	Write func(context.Context, etcd.Initial) error
	// Crashed returns why the pod will not start, nil while it may.
	Crashed func(context.Context) error
	Turn    membership.Turn
	// AllowOutage permits the restart of a member without which etcd has no quorum.
	AllowOutage bool
}

// CheckService refuses settings with which the pod could not continue the service's member.
func (t *Takeover) CheckService(ctx context.Context) error {
	s := etcdservice.Find(ctx, t.Host)
	if s == nil {
		return nil
	}
	if peer := s.Flag("initial-advertise-peer-urls"); peer != etcd.PeerURL(t.Address.String()) {
		return faults.CodeUnsafe.Fault("the etcd service on this node has the address "+textfile.Foreign(peer), errors.New("stacked etcd has that of the API server, "+t.Address.String()),
			"move etcd to hosts of its own first, and then back")
	}
	if dir := s.Flag("data-dir"); dir != t.Local.DataDir {
		return faults.CodeUnsafe.Fault("the etcd service on this node keeps its data in "+textfile.Foreign(dir), nil, "set etcd.local.dataDir to that, and pass the file as --config")
	}
	if timer, _ := t.Host.Services().Status(ctx, renewalTimer); timer.Enabled || timer.Active {
		return faults.CodeUnsafe.Fault(renewalTimer+" would kill the pod of etcd on all control planes at about the same time", nil).With(
			faults.EachControlPlane.Run("on each control plane", "systemctl disable --now "+renewalTimer),
			faults.Say("let hactl renew instead: set renewCertificates: true"))
	}
	if events, _ := t.Host.Services().Status(ctx, eventsUnit); events.Active {
		workflow.Warn(ctx, eventsUnit+" stays as it is: hactl neither upgrades it, nor gives it a new CA")
	}
	var lost []string
	for _, name := range slices.Sorted(maps.Keys(s.Tuning())) {
		setting := textfile.Foreign("{name: " + name + ", value: \"" + s.Flag(name) + "\"}")
		switch _, kept := staticpod.Extra(t.Local.ExtraArgs, name); {
		case kept:
		case name == "quota-backend-bytes", name == "max-request-bytes", name == "wal-dir":
			return faults.CodeUnsafe.Fault("the etcd service on this node sets "+name+", on which its data may depend", nil, "add to etcd.local.extraArgs: "+setting)
		default:
			lost = append(lost, setting)
		}
	}
	if len(lost) > 0 {
		workflow.Warn(ctx, "these settings of the etcd service end, unless etcd.local.extraArgs has them: "+strings.Join(lost, ", "))
	}
	return nil
}

// TakeoverPhase is phase take-over of etcd move in.
func TakeoverPhase() workflow.Phase[Takeover] {
	return workflow.Phase[Takeover]{
		Name: "take-over", Title: "replace the etcd service on this node by a static pod", Writes: []string{manifest, etcdservice.UnitFile},
		Observe: func(ctx context.Context, t *Takeover) (workflow.State, error) {
			return workflow.DoneIf(etcdservice.Find(ctx, t.Host) == nil, nil)
		},
		Apply: takeOver,
	}
}

func takeOver(ctx context.Context, t *Takeover) error {
	if !t.Imagined && !nodefiles.Any(ctx, t.Host, manifest) { // otherwise the member may be down, and the API with it
		held, end, err := t.Turn.Hold(ctx)
		if err != nil {
			return err
		}
		defer end()
		if err := t.handOver(held); err != nil {
			return err
		}
	}
	// With the manifest first, something starts the member after any interruption.
	services, s := t.Host.Services(), etcdservice.Find(ctx, t.Host)
	err := t.Write(ctx, etcd.Initial{Cluster: s.Flag("initial-cluster"), State: etcd.StateExisting})
	if err == nil {
		err = services.Stop(ctx, etcdservice.Unit)
	}
	if err == nil {
		err = t.awaitMember(ctx, t.Crashed)
	}
	if err != nil {
		return t.giveBack(ctx, err)
	}
	unit, err := t.Host.ReadFile(ctx, etcdservice.UnitFile)
	if err == nil {
		err = t.Host.WriteFile(ctx, etcdservice.RetiredUnit, unit, 0o644)
	}
	if err != nil {
		return err
	}
	return units.Remove(ctx, t.Host, etcdservice.UnitFile)
}

// handOver refuses a restart that etcd cannot cover, and moves the leadership away.
func (t *Takeover) handOver(ctx context.Context) error {
	if err := t.checkMembers(ctx); err != nil {
		return err
	}
	what, _ := membership.AskPause(ctx, t.Etcd, t.Report, "restarts")
	if what != "" && !t.AllowOutage {
		return faults.CodeUnsafe.Fault(what, nil, "to accept an outage of about half a minute: --allow-outage")
	}
	if what != "" {
		workflow.Warn(ctx, what)
	}
	for _, m := range t.Report.Members {
		if t.isOwn(m.Member) {
			_ = t.Etcd.MoveLeader(ctx, m.ID, 0) // otherwise the others elect one
		}
	}
	return nil
}

func (t *Takeover) awaitMember(ctx context.Context, crashed func(context.Context) error) error {
	if t.Imagined {
		return nil
	}
	return wait.For(ctx, t.Timeouts.ControlPlane, wait.Condition{
		What: "this node's etcd member answers",
		Check: func(ctx context.Context) (bool, string, error) {
			err := t.Etcd.Serves(ctx, etcd.ClientURL(t.Address.String()))
			if err != nil && crashed != nil {
				return false, err.Error(), crashed(ctx)
			}
			return err == nil, "", nil
		},
	})
}

// giveBack lets the service run the member again.
func (t *Takeover) giveBack(ctx context.Context, failed error) error {
	ctx = context.WithoutCancel(ctx)
	err := t.Host.Remove(ctx, manifest)
	if err == nil {
		err = t.AwaitPodGone(ctx)
	}
	if err == nil {
		err = t.Host.Services().Start(ctx, etcdservice.Unit)
	}
	if err == nil {
		err = t.awaitMember(ctx, nil)
	}
	if err != nil {
		return faults.CodeFailed.Fault("this node's etcd member runs neither as a static pod nor as a service", errors.Join(failed, err), "see why: journalctl -eu "+etcdservice.Unit)
	}
	return faults.CodeFailed.Fault("etcd does not work as a static pod, so the service runs it again", errors.New(failed.Error()), "see what the kubelet says: journalctl -xeu kubelet")
}
