package observe

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
)

// IsChanging reports whether a command is at work on a control plane, or another cluster command holds one.
func (e *Examination) IsChanging() bool {
	return slices.ContainsFunc(e.Spec.Present(spec.ControlPlane), func(h spec.Host) bool {
		f := e.Hosts[h.Name]
		isHeldByOther := f != nil && f.Held && !e.OwnsLock
		return isHeldByOther || f != nil && f.Busy != ""
	})
}

// MissingProtections names the protections that the file asks for, and that are off, apart from NetworkPolicies, which
// the status has itself. What cannot be read is not known to be off.
func (e *Examination) MissingProtections(ctx context.Context, f *fleet.Fleet) []string {
	if e.Status == nil {
		return nil
	}
	via := f.Host(e.Examiner)
	missing := e.missingInConfig(ctx, via)
	if e.admitsAllRoutes(ctx, via) {
		missing = append(missing, "routeToPodsFrom")
	}
	return missing
}

func (e *Examination) missingInConfig(ctx context.Context, via *fleet.Host) (missing []string) {
	want := e.Spec.Cluster.HighAvailability
	isStrict := want.NodeIdentity == config.IdentityStrict
	mayLackEncryption := want.WantsEncryption() && e.Status.Encryption == ""
	if !want.Hardened() && !isStrict && !mayLackEncryption {
		return nil
	}
	have, err := Config(ctx, via)
	if err != nil {
		return nil
	}
	want.SecretsEncryption = cmp.Or(want.SecretsEncryption, have.SecretsEncryption) // as apply merges them
	// A rotation has its own advice, and apply waits for it.
	if want.WantsEncryption() && atrest.ModeOf(have) == atrest.Disabled && e.Status.Rotation == nil {
		missing = append(missing, "the encryption of Secrets")
	}
	if want.Hardened() && !have.Hardened() {
		missing = append(missing, "profile: hardened")
	}
	if isStrict && have.NodeIdentity != config.IdentityStrict {
		missing = append(missing, "nodeIdentity: strict")
	}
	return missing
}

// admitsAllRoutes reports whether the file limits the routes to pods, and flannel has no rule for them.
func (e *Examination) admitsAllRoutes(ctx context.Context, via *fleet.Host) bool {
	admitsAnyone := slices.ContainsFunc(e.Spec.Routes.Sources(), func(p netip.Prefix) bool { return p.Bits() == 0 })
	if e.Spec.Routes == "" || admitsAnyone {
		return false
	}
	have := &view.Cluster{}
	o := &observer{spec: e.Spec, asks: Questions{PodNetwork: true}, state: view.State{Cluster: have}}
	hasFlannel := o.ownObjects(ctx, via) == nil && have.Flannel != "" // a missing one is damage
	return hasFlannel && have.Guard.Routes == ""
}
