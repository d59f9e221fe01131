package recover

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/app"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/datadir"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/templates/staticpod"
)

// restoreInPlace is a recovery of an etcd host that takes the new data from a snapshot. The host keeps its
// certificates and its settings.
func restoreInPlace(ctx context.Context, m *app.Machine, in RestoreInput, content *snapshot.Content, notify func(workflow.Event)) (*Result, error) {
	if err := checkInPlace(ctx, m.Host, content); err != nil {
		return nil, err
	}
	for {
		// An interrupted run may have made its data from something else, so it is finished first.
		resumes := state.Unfinished(ctx, m.Host, config.DefaultCertsDir).Of(state.Recovery) != nil
		r, err := recovering(ctx, m, in.Input)
		if err != nil {
			return nil, err
		}
		r.recorder = recorder{m, content, in.File}
		r.recovery.Rebuild = r.recording(func(ctx context.Context, _ database.Dirs, name, peerURL string, to database.Dirs) error {
			defer database.ShowRestore(ctx, to, content.Size)()
			return datadir.OrLocal(m.DataDirs).Restore(content, name, peerURL, to)
		})
		result, err := r.run(ctx, notify)
		switch {
		case err != nil:
			return nil, err
		case result.Quorum:
			return nil, faults.CodeUnsafe.Fault("the other members of etcd run, so the snapshot was not restored", nil,
				"stop them, and run the same command again")
		case !resumes || in.DryRun:
			return result, nil
		}
	}
}

// checkInPlace returns why the snapshot cannot replace the data of this etcd host.
func checkInPlace(ctx context.Context, machine host.Host, content *snapshot.Content) error {
	if _, err := staticpod.Read(ctx, machine, config.ManifestsDir, roster.APIServer); err == nil {
		return faults.CodeUsage.Fault("--force-new-cluster restores a snapshot only on an etcd host", nil,
			"for a control plane, see: hactl help recovery.md go-back-to-a-snapshot")
	}
	saved, err := savedOfEtcdHosts(ctx, content)
	if err != nil {
		return err
	}
	flags, err := appetcd.MemberFlags(ctx, machine)
	if err == nil && flags == nil {
		flags, err = flagsBeforeRecovery(ctx, machine)
	}
	if err != nil || flags == nil { // the recovery refuses a machine without a member
		return err
	}
	trusted, err := machine.ReadFile(ctx, flags("trusted-ca-file"))
	if err != nil {
		return err
	}
	if !sharesKey(trusted, saved.ca) {
		return faults.CodeUnsafe.Fault("the snapshot is of another etcd than this host's", errors.New("their CAs differ"),
			"use a snapshot of this cluster that is later than the last rotation of etcd's CA")
	}
	service := etcdhost.Task{Host: machine, Program: nodefiles.Program(ctx, machine, roster.Etcd, kubeletunit.ProgramDirs())}
	if service.Runtime, err = service.Installed(ctx); err != nil {
		return err
	}
	if service.Runtime == etcdhost.Systemd || nodefiles.Any(ctx, machine, etcdmember.Unit().BeforeRecovery) {
		version, err := service.Version(ctx)
		if err == nil {
			err = content.CheckVersion(version)
		}
		if err != nil {
			return err
		}
	}
	return content.CheckSpace(ctx, machine, cmp.Or(flags("data-dir"), config.DefaultEtcdDir))
}

// flagsBeforeRecovery returns those of the member that an interrupted run has taken away, nil if there is none.
func flagsBeforeRecovery(ctx context.Context, machine host.Host) (membership.Flags, error) {
	for _, source := range []etcdmember.Source{etcdmember.Unit(), etcdmember.Pod()} {
		flags, err := source.ReadFlags(ctx, machine, source.BeforeRecovery)
		if err != nil || flags != nil {
			return flags, err
		}
	}
	return nil, nil
}

// savedOfEtcdHosts refuses a snapshot of a stacked etcd.
func savedOfEtcdHosts(ctx context.Context, content *snapshot.Content) (*savedHost, error) {
	saved, err := openSavedHost(ctx, content)
	if saved != nil { // its members do not matter, and one that was restored by hand has no valid peer URL
		return saved, nil
	}
	if err == nil {
		err = faults.CodeUnsafe.Fault("the snapshot is not of a cluster with etcd hosts", originOf(ctx, content),
			"use one that was saved after etcd moved to its hosts")
	}
	return nil, err
}

// sharesKey reports whether two files have a certificate for the same key.
func sharesKey(a, b []byte) bool {
	var pins []string
	first, _ := certs.ParseCerts(a) // a file without certificates shares none
	for _, c := range first {
		pins = append(pins, certs.Pin(c))
	}
	second, _ := certs.ParseCerts(b)
	for _, c := range second {
		if slices.Contains(pins, certs.Pin(c)) {
			return true
		}
	}
	return false
}

// rehearseInPlace runs the checks of restoreInPlace on an etcd host. On a control plane, which keeps its keys, it checks
// that the API server can start again and read the snapshot's objects.
func rehearseInPlace(ctx context.Context, a *app.App, in RestoreInput, content *snapshot.Content) (*nodeinfo.Inventory, error) {
	if _, err := staticpod.Read(ctx, a.Host, config.ManifestsDir, roster.APIServer); err != nil {
		return nil, rehearseOnEtcdHost(ctx, a, in, content)
	}
	if _, err := savedOfEtcdHosts(ctx, content); err != nil {
		return nil, err
	}
	configuration, err := appetcd.EncryptionConfiguration(ctx, a.Host)
	if err != nil {
		return nil, err
	}
	if err := content.CheckReadable(ctx, configuration); err != nil {
		return nil, err
	}
	if err := checkServerCertificates(ctx, a); err != nil {
		return nil, err
	}
	return content.Inventory(ctx, configuration)
}

func rehearseOnEtcdHost(ctx context.Context, a *app.App, in RestoreInput, content *snapshot.Content) error {
	m := app.NewMachine(a.Ports, true)
	defer m.Close()
	if err := checkInPlace(ctx, m.Host, content); err != nil {
		return err
	}
	r, err := recovering(ctx, m, Input{DryRun: true, Rehearsal: true, ForceNewCluster: in.ForceNewCluster})
	if err != nil {
		return err
	}
	r.recovery.OthersStop = true
	if _, err := r.run(ctx, func(workflow.Event) {}); err != nil {
		return err
	}
	return content.CheckSpaceAfterSave(ctx, a.Host, r.recovery.DataDir())
}
