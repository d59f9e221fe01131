package cluster

import (
	"context"
	"io"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/app/encryption"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// The input of ChangeEncryption.
type (
	EncryptionChange = plan.EncryptionChange
	EncryptionAction = plan.EncryptionAction
)

// The values of EncryptionAction.
const (
	EnableEncryption  = plan.EnableEncryption
	RotateEncryption  = plan.RotateEncryption
	DisableEncryption = plan.DisableEncryption
)

// ChangeEncryption takes the control planes through all stages of a change of encryption at rest.
func ChangeEncryption(ctx context.Context, in Input, c EncryptionChange) (*Result, error) {
	return in.change(ctx, operation{
		plan: func(s *view.State) (*step.Plan, error) { return plan.ChangeEncryption(in.Spec, s, in.Options, c) },
	})
}

// Encryption is the result of EncryptionStatus.
type Encryption struct {
	ControlPlanes []*encryption.StatusResult `json:"controlPlanes"`
	// Unknown are the control planes that could not be asked.
	Unknown []faults.Finding `json:"unknown,omitempty"`
}

// EncryptionStatus asks every control plane, since each has its own copy of the keys.
func EncryptionStatus(ctx context.Context, in Input) (*Encryption, error) {
	planes := in.Spec.Present(spec.ControlPlane)
	f, err := fleet.Connect(ctx, planes, in.Access)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r := &Encryption{ControlPlanes: []*encryption.StatusResult{}}
	for _, h := range planes {
		var status *encryption.StatusResult
		err := f.Silent[h.Name]
		if err == nil {
			status, err = fleet.Ask[encryption.StatusResult](ctx, f.Host(h.Name), "encryption", "status")
		}
		if err != nil {
			r.Unknown = append(r.Unknown, faults.Finding{What: h.Name, Why: textfile.Foreign(failure.AsFault(err).What)})
			continue
		}
		status.Node = h.Name
		r.ControlPlanes = append(r.ControlPlanes, status)
	}
	return r, context.Cause(ctx)
}

// Code is 1 if a control plane needs attention, or could not be asked.
func (r *Encryption) Code() (code faults.Code) {
	if len(r.Unknown) > 0 {
		return faults.CodeFailed
	}
	for _, status := range r.ControlPlanes {
		code = max(code, status.Code())
	}
	return code
}

// Text writes the result for people.
func (r *Encryption) Text(w io.Writer) error {
	p := report.To(w)
	for _, status := range r.ControlPlanes {
		if err := status.Text(w); err != nil {
			return err
		}
		p.Line("")
	}
	for _, f := range r.Unknown {
		p.Line("%s could not be asked: %s", f.What, f.Why)
	}
	return p.Err
}
