package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
)

// EncryptionAction is a subcommand of hactl encryption that changes something.
type EncryptionAction string

// The actions.
const (
	EnableEncryption  EncryptionAction = "enable"
	RotateEncryption  EncryptionAction = "rotate"
	DisableEncryption EncryptionAction = "disable"
)

// EncryptionChange is a change of encryption at rest, or its rollback.
type EncryptionChange struct {
	Action   EncryptionAction
	Rollback bool
}

// ChangeEncryption returns the plan that takes all control planes through a change.
func ChangeEncryption(s *spec.Spec, state *view.State, o Options, c EncryptionChange) (*step.Plan, error) {
	return build(s, state, o, view.Maintain, func(b *builder) {
		if !b.prepareRotation(spec.ControlPlane) {
			return
		}
		b.changeEncryption(c, "it runs an API server")
		wish, endsOn := s.Cluster.SecretsEncryption, (c.Action == EnableEncryption) != c.Rollback
		if c.Action != RotateEncryption && wish != config.Unset && (wish == config.On) != endsOn {
			b.note("set secretsEncryption: %t in the file, or the next hactl cluster apply undoes this", endsOn)
		}
		if c.Action == RotateEncryption && !c.Rollback {
			b.replaceKeyless()
		}
		b.prove()
	})
}

func (b *builder) changeEncryption(c EncryptionChange, reason string) {
	first := []string{"encryption", string(c.Action)}
	then := append(slices.Clip(first), "--continue")
	if c.Rollback {
		first = append(first, "--rollback")
	} else if b.rotation(rotation.Encryption) != nil {
		first = then // a repetition after a lost answer must not begin another one
	}
	b.staged(step.Stage{Name: string(c.Action) + " encryption", Summary: string(c.Action) + " the encryption of Secrets"}, reason, b.joined(spec.ControlPlane), first, then)
}
