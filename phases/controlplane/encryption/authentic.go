package encryption

import (
	"bytes"
	"context"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
)

// Whoever may write ConfigMaps in kube-system can write the record. So it only counts as far as
// the user's command, the envelope or the proof of a rollback agrees with it.

// stagesTo returns the stages of a change to a key. Drops says whether an old key is left afterwards.
func stagesTo(key string, drops bool) []string {
	switch {
	case key == atrest.Plain: // every API server reads plain data
		return []string{stageWrite, stageDrop}
	case drops:
		return []string{stageRead, stageWrite, stageDrop}
	}
	return []string{stageRead, stageWrite}
}

func rollbackStages() []string { return []string{stageWrite, stageDrop} }

func (t *Task) rollsBack() bool { return t.Record.Data[dataRollback] != "" }

func forged(why error) error {
	return faults.CodeUnsafe.Fault("hactl did not record this change of encryption at rest", why,
		"find out who has changed ConfigMap kube-system/"+rotation.ConfigMap, "delete it, then see which keys are in use: hactl encryption status")
}

// checkRecord refuses a record that the action would not have written.
func (t *Task) checkRecord(ctx context.Context) error {
	from, to, stages := t.from(), t.to(), t.Record.Stages
	fits := slices.Equal(stages, stagesTo(to, true)) || from == atrest.Plain && slices.Equal(stages, stagesTo(to, false))
	if t.rollsBack() {
		from, to, fits = to, from, slices.Equal(stages, rollbackStages())
	}
	switch t.Action {
	case Disable:
		fits = fits && to == atrest.Plain
	case Rotate:
		fits = fits && from != atrest.Plain
		fallthrough
	default:
		fits = fits && to != atrest.Plain && to != from
	}
	if !fits {
		return forged(fmt.Errorf("%s does not lead from %.40q to %.40q in these stages", t.Action, t.from(), t.to()))
	}
	if !t.rollsBack() || t.Rollback {
		return nil
	}
	proof, err := t.rollbackProof(ctx, t.from(), t.to())
	if err != nil || subtle.ConstantTimeCompare([]byte(proof), []byte(t.Record.Data[dataProof])) == 1 {
		return err
	}
	return faults.CodeUnsafe.Fault(fmt.Sprintf("the record asks for a rollback to key %.40q, which no control plane has signed", t.to()), nil,
		"if you began it with an earlier hactl, confirm it: hactl encryption "+string(t.Action)+" --rollback",
		"otherwise find out who has changed ConfigMap kube-system/"+rotation.ConfigMap+", and delete it")
}

// rollbackProof returns what only a control plane can compute.
func (t *Task) rollbackProof(ctx context.Context, from, to string) (string, error) {
	id, err := rotation.ReadIdentity(ctx, t.Host)
	if err != nil {
		return "", err
	}
	proof, err := rotation.SharedKey(id.ServiceAccount, fmt.Appendf(nil, "rollback of %s from %q to %q", t.Action, from, to))
	return hex.EncodeToString(proof[:]), err
}

// purpose follows the key in the envelope, and ties it to its change. Earlier versions of hactl
// neither write nor read it.
func (t *Task) purpose() []byte { return fmt.Appendf(nil, "%s from %q", t.Action, t.from()) }

// checkFresh refuses an envelope that was taken from an earlier change.
func (t *Task) checkFresh(ctx context.Context, key atrest.Key, purpose []byte) error {
	history, err := atrest.Read(ctx, t.Host, t.historyFile())
	switch {
	case err != nil:
		return err
	case history.Reads(key.Name()):
		return forged(errors.New("its key " + key.Name() + " was retired"))
	case t.rollsBack(), len(purpose) > 0 && !bytes.Equal(purpose, t.purpose()):
		return forged(errors.New("its key was sealed for another change"))
	}
	return nil
}
