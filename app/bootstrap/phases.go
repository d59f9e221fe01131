package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/controlplane/hardening"
	"github.com/hactl/hactl/phases/datastore"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/node/identity"
)

// patches says that a phase writes what users can patch.
func patches[S any](p *workflow.Phase[S]) bool { return p.Patches }

// Configured leaves out of a whole run the phases that kubeadm does not have and that
// the configuration does not ask for.
func Configured[S any](list []workflow.Phase[S], t *app.NodeTasks, only []string) []workflow.Phase[S] {
	return slices.DeleteFunc(list, func(p workflow.Phase[S]) bool {
		return len(only) == 0 && (t.Balancing.LB == nil && p.Name == loadbalancer.NodePhase().Name ||
			!t.PodNetwork.Wanted && p.Name == podnetwork.Phase().Name ||
			!t.Renewal.Wanted && p.Name == autorenew.EnablePhase().Name ||
			!t.Snapshots.IsDefault && p.Name == autosnapshot.PhaseName ||
			!t.HardeningTask().NeedsFiles() && p.Name == hardening.FilesPhase().Name ||
			!t.Identity.Serving && p.Name == hardening.KubeletPhase().Name ||
			!t.Identity.NeedsApprover() && p.Name == identity.ApproverPhase().Name ||
			t.Datastore.Datastore == nil && p.Name == datastore.Phase().Name ||
			t.Datastore.Datastore != nil && (p.Name == member.Phase().Name || p.Name == member.JoinPhase().Name))
	})
}

// servicesAhead returns the input of units.ProgramPhase. It has a host only in a whole run that installs
// the renewal timer, so that no copy of hactl is left without a service.
func servicesAhead(m *app.Machine, t *app.NodeTasks, o workflow.Options) units.Machine {
	installsTimer := len(o.Only) == 0 && t.Renewal.Wanted && !slices.Contains(o.Skip, autorenew.EnablePhase().Name)
	if program, _ := m.Executable(); program != units.Program || !installsTimer {
		return units.Machine{}
	}
	return units.Machine{Host: m.Host}
}

// andThen calls next when the phase, or the last one of a group, has done its
// work.
func andThen[S any](p workflow.Phase[S], next func(*S)) workflow.Phase[S] {
	if last := len(p.Phases) - 1; last >= 0 {
		p.Phases[last] = andThen(p.Phases[last], next)
		return p
	}
	apply := p.Apply
	p.Apply = func(ctx context.Context, s *S) error {
		if err := apply(ctx, s); err != nil {
			return err
		}
		next(s)
		return nil
	}
	return p
}
