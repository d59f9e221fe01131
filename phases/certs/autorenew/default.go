package autorenew

import (
	"context"
	"path"

	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// InstallPhase is EnablePhase for a host that may have no timer yet.
func InstallPhase() workflow.Phase[Setup] {
	return unasked.Install(defaults.Renewal, EnablePhase(), func(s *Setup) (host.Host, *unasked.Offer) { return s.Host, &s.Offer })
}

// DeclinePhase is DisablePhase for a user who does not want the timer back by default.
func DeclinePhase() workflow.Phase[Setup] {
	return unasked.Decline(defaults.Renewal, DisablePhase(), func(s *Setup) host.Host { return s.Host })
}

// State returns what a host has of the timer. A control plane whose CA is external is unsuited to it.
func State(ctx context.Context, h host.Host, certDir string) nodeinfo.DefaultState {
	state := unasked.State(ctx, h, defaults.Renewal)
	has := func(name string) bool { return nodefiles.Any(ctx, h, path.Join(certDir, name)) }
	if state == nodeinfo.DefaultMissing && has("apiserver.crt") && !has("ca.key") {
		return nodeinfo.DefaultUnsuited
	}
	return state
}

// NotInstalled is the finding for a host whose state is DefaultFailed.
func NotInstalled(name string) faults.Finding {
	f := faults.Finding{What: "the renewal timer of " + name + " could not be installed, so its certificates will expire", Node: name}
	f.Code = faults.DefaultFailed
	return f.With(faults.RunOn(name, "try again, and see why it fails", "hactl certs auto enable"))
}
