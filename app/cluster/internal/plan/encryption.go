package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/shared/atrest"
	"github.com/hactl/hactl/phases/shared/rotation"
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

// followEncryption makes encryption at rest what the file says. Only an explicit false turns it off.
func (b *builder) followEncryption(from *config.Cluster) {
	to := b.wanted(from)
	var action EncryptionAction
	var due bool
	switch mode := atrest.ModeOf(to); {
	case to.WantsEncryption():
		action, due = EnableEncryption, mode == atrest.Disabled
	case b.Spec.Cluster.SecretsEncryption == config.Off:
		action, due = DisableEncryption, mode == atrest.Enabled
	}
	if r := b.rotation(rotation.Encryption); r != nil {
		due = slices.Contains(r.Command, string(action))
		if !due {
			b.skip("a change of encryption at rest is unfinished", "the file does not ask for it",
				"run the same hactl cluster encryption command again")
		}
	}
	if due && !b.blocked("the change of encryption at rest") {
		b.changeEncryption(EncryptionChange{Action: action}, "the file asks for it")
	}
}
