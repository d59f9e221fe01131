package encryption

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
)

func begin(ctx context.Context, t *Task) error {
	n, err := t.readNode(ctx)
	switch {
	case err != nil:
		return err
	case t.Rollback:
		return t.turnBack(ctx)
	case t.Record.Stage != "":
		return t.resume(ctx, n.ring)
	case t.Continue:
		return t.confirmFinished(ctx, n)
	case t.Action == Rotate && n.ring.Write == atrest.Plain:
		return faults.CodeUsage.Fault("there is no key to rotate: Secrets are not encrypted at rest", nil, "run: hactl encryption enable")
	}
	census, err := TakeCensus(ctx, t.Data)
	if err != nil {
		return err
	}
	if lacking := census.Unreadable(n.ring); len(lacking) > 0 {
		return t.otherKeys(t.Node, fmt.Errorf("stored Secrets need %q", lacking))
	}
	if err := t.checkReaders(ctx); err != nil {
		return err
	}
	if !t.reached(n, census) {
		return t.start(ctx, n.ring)
	}
	if err := t.Configure(ctx, n.mode); err != nil {
		return err
	}
	return t.share(ctx, n.ring.Write)
}

// resume prepares this node's turn in a change that has begun.
func (t *Task) resume(ctx context.Context, ring atrest.Keyring) error {
	if t.Record.Stage == stageDrop {
		return nil
	}
	stale, err := findStale(ctx, t.Data, t.to())
	if err == nil {
		err = t.checkDisk(ctx, stale)
	}
	if err != nil {
		return err
	}
	return t.reseal(ctx, ring)
}

// confirmFinished does not take a missing record for proof that the change is finished.
func (t *Task) confirmFinished(ctx context.Context, n node) error {
	census, err := TakeCensus(ctx, t.Data)
	if err != nil || n.settled(census) {
		return err
	}
	return faults.CodeFailed.Fault("no change of encryption at rest is under way, but the last one is incomplete", nil,
		"see which keys are in use: hactl encryption status", "begin again: run the command without --continue")
}

// settled reports whether the node has no key but the one, if any, that all Secrets are stored with.
func (n node) settled(c Census) bool {
	if n.ring.Write == atrest.Plain {
		return n.mode == atrest.Disabled && len(c.Without(atrest.Plain)) == 0
	}
	return len(n.ring.Keys) == 1 && len(c.Without(n.ring.Write)) == 0
}

// reached reports whether the cluster already is as the action would leave it.
func (t *Task) reached(n node, c Census) bool {
	return n.settled(c) && (t.Action == Enable && n.mode == atrest.Enabled || t.Action == Disable && n.mode == atrest.Disabled)
}

// start records a new change.
func (t *Task) start(ctx context.Context, ring atrest.Keyring) (err error) {
	if err := t.MayBegin(ctx); err != nil {
		return err
	}
	if err := t.Restarter.Check(ctx, roster.APIServer); err != nil {
		return err
	}
	r := t.Record
	r.Command = []string{"encryption", string(t.Action), "--continue"}
	r.Data = map[string]string{dataAction: string(t.Action), dataFrom: ring.Write, dataTo: atrest.Plain}
	if t.Action != Disable {
		key := atrest.NewKey()
		r.Data[dataTo] = key.Name()
		if r.Keys, err = t.seal(ctx, key); err != nil {
			return err
		}
	}
	r.Stages = stagesTo(t.to(), len(ring.Keys) > 0)
	stale, err := findStale(ctx, t.Data, t.to())
	if err != nil {
		return err
	}
	if err := t.checkDisk(ctx, stale); err != nil {
		return err
	}
	if err := t.checkQuota(ctx, stale); err != nil {
		return err
	}
	return t.Store().Begin(ctx, r)
}

// turnBack makes the change one to the key that it began with, which all nodes still have.
func (t *Task) turnBack(ctx context.Context) error {
	from, to := t.from(), t.to()
	switch {
	case t.Record.Stage == "":
		return faults.CodeUsage.Fault("there is nothing to roll back: no change of encryption at rest is under way", nil,
			"see the current state: hactl encryption status")
	case t.rollsBack(): // an earlier hactl may have begun it, without a proof
		proof, err := t.rollbackProof(ctx, from, to)
		if err != nil || t.Record.Data[dataProof] == proof {
			return err
		}
		return t.Store().Update(ctx, t.Record, func(r *rotation.Record) { r.Data[dataProof] = proof })
	case t.Record.Stage == stageDrop:
		return faults.CodeUnsafe.Fault("it is too late for a rollback",
			errors.New("all Secrets are rewritten, and control planes may have dropped the old key"),
			"finish the change: hactl encryption "+string(t.Action)+" --continue")
	}
	if err := t.Restarter.Check(ctx, roster.APIServer); err != nil {
		return err
	}
	proof, err := t.rollbackProof(ctx, to, from)
	if err != nil {
		return err
	}
	return t.Store().Redirect(ctx, t.Record, rollbackStages(), func(r *rotation.Record) {
		r.Data[dataFrom], r.Data[dataTo], r.Data[dataRollback], r.Data[dataProof], r.Keys = to, from, "true", proof, nil
	})
}

func (t *Task) seal(ctx context.Context, key atrest.Key) (*rotation.Envelope, error) {
	id, err := rotation.ReadIdentity(ctx, t.Host)
	if err != nil {
		return nil, err
	}
	recipients, err := t.Recipients(ctx, t.servers)
	if err != nil {
		return nil, err
	}
	return id.Seal(append(key[:], t.purpose()...), recipients)
}

// reseal seals the new key again, for control planes whose certificates were renewed meanwhile.
func (t *Task) reseal(ctx context.Context, ring atrest.Keyring) error {
	key, has := ring.Keys[t.to()]
	if !has || t.Record.Stage != stageRead {
		return nil
	}
	e, err := t.seal(ctx, key)
	if err != nil {
		return err
	}
	return t.Store().Update(ctx, t.Record, func(r *rotation.Record) { r.Keys = e })
}

// receive opens the new key.
func (t *Task) receive(ctx context.Context) (key atrest.Key, err error) {
	id, err := rotation.ReadIdentity(ctx, t.Host)
	if err != nil {
		return key, err
	}
	plain, err := id.Open(t.Record.Keys)
	purpose := plain[copy(key[:], plain):]
	switch {
	case key.Name() == t.to():
		return key, t.checkFresh(ctx, key, purpose)
	case t.Record.Stage != stageRead:
		return key, t.otherKeys(t.Node, fmt.Errorf("it lacks %q", t.to()))
	}
	return key, faults.CodeFailed.Fault(t.Node+" cannot open the new key", err,
		"run the same command on a control plane that has completed this stage, and then here again",
		"if there is none: hactl encryption "+string(t.Action)+" --rollback")
}
