package recover

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"path"
	"slices"

	"github.com/hactl/hactl/app"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/rotateca"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// Replaced is the cluster that a snapshot is to replace.
type Replaced struct {
	// CAs are the hashes of the CAs that it has, or has had. None means that any snapshot may replace it.
	CAs []string
	// Stopping are the addresses of the control planes that the caller stops before the restore.
	Stopping []string
	// Prepared says that this machine has its software, although it is not a node.
	Prepared bool
}

// Rehearsed is the result of Rehearse.
type Rehearsed struct {
	appetcd.SnapshotInspectResult
	// Inventory describes the restored cluster. An etcd host, which lacks the keys of encrypted pods, has none.
	Inventory *nodeinfo.Inventory `json:"inventory,omitempty"`
}

// Rehearse returns why Restore would refuse a snapshot as that of a control plane, once this machine is
// reset. It only pulls the images that the restore needs, so a caller runs it before it gives up any data or keys.
func Rehearse(ctx context.Context, a *app.App, in RestoreInput, old Replaced, notify func(workflow.Event)) (*Rehearsed, error) {
	quiet := func(e workflow.Event) {
		if e.Kind != workflow.Warning { // the restore gives these
			notify(e)
		}
	}
	content, byPassphrase, err := openSnapshot(ctx, a, in, quiet)
	if err != nil {
		return nil, asRefusal(asBadInput(err))
	}
	defer content.Close()
	if err := old.checkOrigin(workflow.Reporting(ctx, "snapshot", notify, a.Now), a.Host, content, byPassphrase); err != nil {
		return nil, err
	}
	result := &Rehearsed{}
	result.Inspected = content.Inspected
	if in.ForceNewCluster {
		result.Inventory, err = rehearseInPlace(ctx, a, in, content)
	} else {
		result.Inventory, err = old.rehearse(ctx, a, in, content, quiet)
	}
	if err != nil {
		return nil, asRefusal(asBadInput(err))
	}
	return result, nil
}

// asBadInput gives the fault of a key that does not fit the exit code of a wrong argument.
func asBadInput(err error) error {
	wrongKey := errors.Is(err, sealed.ErrWrongPassphrase) || errors.Is(err, sealed.ErrWrongIdentity)
	if fault, is := errors.AsType[*faults.Fault](err); is && wrongKey {
		fault.Exit = faults.CodeUsage
	}
	return err
}

// checkOrigin refuses the snapshot of another cluster. A file of etcdctl has this machine's CA, which
// snapshot.OpenAny has compared with its database.
func (old Replaced) checkOrigin(ctx context.Context, machine host.Host, content *snapshot.Content, byPassphrase bool) error {
	saved := originOf(ctx, content)
	if len(old.CAs) == 0 || saved.ca == "" { // rehearse refuses a snapshot without a CA
		return nil
	}
	fixes := []faults.Action{
		faults.Here.Run("use a snapshot of these hosts", "hactl etcd snapshot list"),
		faults.Say("or, if it is to replace their cluster, add: --allow-other-cluster"),
	}
	own := readOrigin(ctx, machine)
	if !slices.Contains(old.CAs, saved.ca) && slices.Contains(rotateca.Lineage(ctx, machine, own.certDir), saved.ca) {
		return faults.CodeUnsafe.Fault("the CA has been rotated since the snapshot, so the workers could not follow it", saved).With(
			fixes[0], faults.Say("or, to make the earlier keys valid again and let all workers join again, add: --allow-other-cluster"))
	}
	if !slices.Contains(old.CAs, saved.ca) {
		return faults.CodeUnsafe.Fault("the snapshot is of another cluster than the hosts, whose CA is "+textfile.Foreign(old.CAs[0]), saved).With(fixes...)
	}
	// The CA's certificate is public. With an external CA, no snapshot can show more.
	if _, hasKey := content.Authority([]string{saved.ca}); own.hasKey && !hasKey && !byPassphrase {
		return faults.CodeUnsafe.Fault("the snapshot does not show that a control plane of these hosts saved it",
			errors.New("it has the CA's certificate, which is public, but not the CA's key")).With(fixes...)
	}
	if own.ca != "" && own.ca != saved.ca {
		workflow.Warn(ctx, "the CA has been rotated since this snapshot: the earlier keys are valid again, and workers must join again")
	}
	return nil
}

// rehearse has the checks of a restore on a control plane, and returns the inventory of what that restores.
func (old Replaced) rehearse(ctx context.Context, a *app.App, in RestoreInput, content *snapshot.Content,
	notify func(workflow.Event),
) (*nodeinfo.Inventory, error) {
	ofHost, err := openSavedHost(ctx, content)
	if err != nil {
		return nil, err
	}
	if ofHost != nil {
		return nil, faults.CodeUsage.Fault("the snapshot is of an etcd that has hosts of its own, so it cannot bring back a control plane",
			originOf(ctx, content), "use one that was saved with stacked etcd; for etcd hosts, see: hactl help recovery.md")
	}
	saved, err := openSaved(ctx, content)
	if err != nil {
		return nil, err
	}
	if err := old.check(ctx, a, in, saved, notify); err != nil {
		return nil, err
	}
	inventory, err := content.Inventory(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, name := range saved.otherPlanes(in.Config.Node.Name) {
		delete(inventory.Nodes, name)
	}
	return inventory, nil
}

// check first judges the snapshot as for an empty machine. It judges this machine only if that has its software: a new one
// may yet have to get its runtime, its mirrors or a bundle.
func (old Replaced) check(ctx context.Context, a *app.App, in RestoreInput, saved *savedCluster, notify func(workflow.Event)) error {
	given := *in.Config // plan completes it
	ports := a.Ports
	ports.Host = host.NewMemory()
	empty := app.NewMachine(ports, false)
	defer empty.Close()
	files, err := saved.plan(ctx, empty, in, notify)
	if err != nil {
		return err
	}
	data := savedData(empty, in, in.Config, saved, files.Files["ca.crt"].Data)
	if begun := (recovery.Snapshot{Host: a.Host, DataDir: data.DataDir, ID: data.ID}); begun.Unfinished(ctx) {
		return nil // the cluster that answers, and the space that is taken, may be its own
	}
	if saved.content.DatabaseOnly && nodefiles.Any(ctx, a.Host, path.Join(data.DataDir, "member")) {
		return faults.CodeUnsafe.Fault("a file of etcdctl has no certificates or keys, and a reset would take those of this machine", nil,
			"use a snapshot of hactl, or follow these steps: hactl help recovery.md")
	}
	data.Servers = old.notStopping(saved, cmp.Or(in.Config.Local.Port, config.DefaultBindPort))
	data.Room = func(ctx context.Context) error { return saved.content.CheckSpaceAfterSave(ctx, a.Host, data.DataDir) }
	if !old.Prepared && !nodefiles.Any(ctx, a.Host, nodefiles.Conf("kubelet.conf")) {
		return recovery.CheckPhase().Apply(ctx, &data)
	}
	in.Config = &given
	return rehearseChecks(ctx, a, in, saved.content, data, notify)
}

// notStopping returns the API servers of the saved control planes that would outlast the caller's stop.
func (old Replaced) notStopping(saved *savedCluster, port uint16) (servers []config.HostPort) {
	stops := func(address string) bool {
		isOwn := slices.ContainsFunc(saved.own, func(p netip.Prefix) bool { return p.Addr().String() == address })
		return isOwn || slices.Contains(old.Stopping, address)
	}
	for _, n := range saved.planes {
		addresses := roster.Addresses(&n)
		if slices.ContainsFunc(addresses, stops) {
			continue
		}
		for _, address := range addresses {
			servers = append(servers, config.HostPort{Host: address, Port: port})
		}
	}
	return servers
}
