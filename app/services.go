package app

import (
	"context"

	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/health"
)

// UpdateCommand is the holder of the lock while the services are updated. That happens in
// the background after hactl is installed, so other commands wait for it.
const UpdateCommand = "hactl services update"

// Services returns the state of the services that run hactl on this machine.
func (m *Machine) Services(ctx context.Context) (health.Services, error) {
	return health.ServiceCheck{Host: m.WithAdoptions(ctx), Now: m.Now(), Records: map[string]string{
		autorenew.Service:    autorenew.RecordFile,
		autosnapshot.Service: autosnapshot.OutcomeFile,
	}}.Read(ctx)
}

// UpdateServices makes the existing services of this machine run this hactl. It does nothing
// in a dry run, or if Executable is not the copy that hactl keeps. The caller holds the lock.
func (m *Machine) UpdateServices(ctx context.Context, notify func(workflow.Event)) error {
	list, err := units.ListOwn(ctx, m.Host)
	if err != nil || len(list) == 0 || m.Files != nil {
		return err
	}
	if program, err := m.Executable(); err != nil || program != units.Program {
		return err
	}
	return m.RunOnServices(ctx, units.UpdatePhase(), notify)
}

// RunOnServices runs a phase of package units.
func (p Ports) RunOnServices(ctx context.Context, phase workflow.Phase[units.Machine], notify func(workflow.Event)) error {
	list := []workflow.Phase[units.Machine]{phase}
	return workflow.Run(ctx, list, &units.Machine{Host: p.Host}, workflow.Options{Notify: notify, Now: p.Now})
}

// WithAdoptions returns this machine as status and repair judge it: like diff, they take a timer whose
// stop was adopted for one that is as it should be.
func (m *Machine) WithAdoptions(ctx context.Context) host.Host {
	journal, _ := nodefiles.ReadJournal(ctx, m.Host) // a damaged one has adopted nothing
	if journal == nil || len(journal.Adopted) == 0 {
		return m.Host
	}
	return drift.KeepStopped(m.Host, journal.Adopted)
}
