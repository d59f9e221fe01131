package clustertest

import (
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// The units of the default timers. With the content Stopped, someone has disabled them.
const (
	RenewalTimer = "/etc/systemd/system/hactl-certs.timer"
	Stopped      = "stopped"
)

func (w *World) origin() defaults.Origin {
	if w.IsForeign {
		return defaults.Foreign
	}
	return defaults.Own
}

func (m *Machine) defaultState(d defaults.Default) nodeinfo.DefaultState {
	switch unit := m.Disk["/etc/systemd/system/"+d.Timer]; {
	case m.Disk[d.FailedFile()] != "":
		return nodeinfo.DefaultFailed
	case unit == Stopped:
		return nodeinfo.DefaultStopped
	case unit != "":
		return nodeinfo.DefaultPresent
	case m.Disk[d.DeclinedFile()] != "":
		return nodeinfo.DefaultDeclined
	case d == defaults.Renewal && m.HasExternalCA:
		return nodeinfo.DefaultUnsuited
	}
	return nodeinfo.DefaultMissing
}

func (m *Machine) defaults() map[string]nodeinfo.DefaultState {
	states := map[string]nodeinfo.DefaultState{}
	for _, d := range []defaults.Default{defaults.Renewal, defaults.Snapshots} {
		if state := m.defaultState(d); state != nodeinfo.DefaultMissing {
			states[d.Name] = state
		}
	}
	return states
}

// installTimer fails on a machine that cannot run hactl's services.
func (m *Machine) installTimer(d defaults.Default) error {
	if m.RefusesTimers {
		m.Disk[d.FailedFile()] = "failed"
		return refusal("cannot install /opt/hactl-services/hactl")
	}
	m.removeTimer(d)
	m.Disk["/etc/systemd/system/"+d.Timer] = "timer"
	return nil
}

// removeTimer also removes the records of the default.
func (m *Machine) removeTimer(d defaults.Default) {
	delete(m.Disk, "/etc/systemd/system/"+d.Timer)
	delete(m.Disk, d.FailedFile())
	delete(m.Disk, d.DeclinedFile())
}

func (p *process) scheduleRenewal() error {
	if !p.has("enable") {
		p.m.removeTimer(defaults.Renewal)
		p.m.Disk[defaults.Renewal.DeclinedFile()] = "declined"
		p.m.Renewal = nil
		return nil
	}
	err := p.m.installTimer(defaults.Renewal)
	if err == nil {
		p.m.Renewal = p.argv[4:]
	}
	return err
}

// startRenewal gives a new node its timer.
func (p *process) startRenewal() error {
	choice := p.Config.RenewCertificates
	if choice == config.On {
		return p.m.installTimer(defaults.Renewal)
	}
	situation := defaults.Situation{Origin: p.origin(), IsChosen: choice == config.Off, State: p.m.defaultState(defaults.Renewal)}
	if defaults.Renewal.Decide(situation) == defaults.Apply {
		_ = p.m.installTimer(defaults.Renewal) // the machine has a record of it
	}
	return nil
}
