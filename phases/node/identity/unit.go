package identity

import (
	"context"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Unit is the service that runs an Approver.
const (
	Unit     = "hactl-node-approver.service"
	unitFile = units.Dir + Unit
)

const comment = "# Written by hactl for nodeIdentity: strict; hactl reset removes it."

// NeedsApprover reports whether the control planes run an Approver.
func (t *Task) NeedsApprover() bool { return t.Strict || t.Serving }

// ApproverPhase starts the approver of this control plane, or removes it if the cluster
// needs none.
func ApproverPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "node-approver", Title: "approve the certificates of new nodes only", Writes: []string{unitFile},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			have, err := nodefiles.ReadIfExists(ctx, t.Host, unitFile)
			if err != nil || !t.NeedsApprover() {
				return workflow.DoneIf(have == nil, err)
			}
			want, err := t.unit(ctx, have)
			if err != nil {
				return workflow.Missing, err
			}
			return workflow.DoneIf(units.Runs(ctx, t.Host, Unit, host.Content{Path: unitFile, Data: want}))
		},
		Apply: func(ctx context.Context, t *Task) error {
			if !t.NeedsApprover() {
				return units.Remove(ctx, t.Host, unitFile)
			}
			have, err := nodefiles.ReadIfExists(ctx, t.Host, unitFile)
			if err != nil {
				return err
			}
			data, err := t.unit(ctx, have)
			if err != nil {
				return err
			}
			return units.Start(ctx, t.Host, unitFile, data)
		},
	}
}

// ResetPhase removes the approver.
func ResetPhase() workflow.Phase[Task] {
	p := ApproverPhase()
	p.Title, p.Writes = "stop approving the certificates of nodes", []string{unitFile + " (removed)"}
	return p
}

// Approves reports whether there is something for ResetPhase to remove.
func Approves(ctx context.Context, files host.Files) bool {
	return nodefiles.Any(ctx, files, unitFile)
}

// unit returns the unit file. The program of an earlier one stays if it still exists.
func (t *Task) unit(ctx context.Context, earlier []byte) ([]byte, error) {
	hactl, err := t.Executable()
	if err != nil {
		return nil, err
	}
	if command := cmdline.OfUnit(earlier); len(command) > 0 && nodefiles.Any(ctx, t.Host, command[0]) {
		hactl = command[0]
	}
	return units.Service{
		Comment: comment, Description: "Approve the certificates of new nodes only",
		Documentation: "https://github.com/hactl/hactl/blob/main/docs/security.md",
		After:         []string{config.KubeletUnit}, Command: []string{hactl, "node", "approve"}, RestartSec: "2s",
		Unit: []units.Setting{{Name: "StartLimitIntervalSec", Value: "0"}},
		// It reads requests of everybody who has a token, and needs of this node only its name,
		// admin.conf and the manifest of the API server.
		Sandbox: units.Sandbox{Strict: true, Hide: []string{config.DefaultCertsDir, config.KubeletDir + "/pods", "/var/lib/etcd", nodefiles.IdentityDir}},
	}.Render()
}
