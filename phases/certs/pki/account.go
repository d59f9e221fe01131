package pki

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// The service account key pair. kube-controller-manager signs tokens with it, and
// every kube-apiserver verifies them.
const (
	accountKey = "sa.key"
	accountPub = "sa.pub"
)

func accountPhase() workflow.Phase[Task] {
	p := workflow.Phase[Task]{
		Name: "sa", Title: "make the key that signs service account tokens",
		Writes: []string{defaultDir + "/" + accountKey, defaultDir + "/" + accountPub},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			_, state, err := t.examineAccount(ctx)
			return state, err
		},
		Apply: func(ctx context.Context, t *Task) error { return t.makeAccount(ctx) },
	}
	return converting(p, accountKey, accountPub)
}

// examineAccount returns the existing keys of service accounts. If it returns
// Missing without an error, the missing files can be made.
func (t *Task) examineAccount(ctx context.Context) (keypair.Account, workflow.State, error) {
	key, public := t.path(accountKey), t.path(accountPub)
	a, problems := keypair.LoadAccount(keypair.From(ctx, t.Host), key, public)
	fault := &faults.Fault{}
	switch {
	case len(problems) > 0 && a.Key != nil && a.Public != nil:
		fault.What = public + " is not the public key of " + key
		fault.Fixes = faults.Words("put the right pair there", "or "+t.remove(accountPub)+" from "+key)
	case len(problems) > 0 && a.Key != nil:
		return a, workflow.Missing, t.unreadable(problems, true, accountPub) // it is derived from the private key
	case len(problems) > 0:
		return a, workflow.Missing, t.unreadable(problems, true, accountKey, accountPub)
	case a.Key == nil && a.Public != nil:
		fault.What = fmt.Sprintf("%s exists, but its private key %s does not", public, key)
		fault.Why = errors.New("with another key, all service account tokens of the cluster would be invalid")
		fault.Fixes = faults.Words("put "+key+" back", "or "+t.remove(accountPub))
	case a.Public == nil:
		return a, workflow.Missing, nil
	default:
		return a, workflow.Done, nil
	}
	return a, workflow.Missing, fault
}

func (t *Task) makeAccount(ctx context.Context) error {
	a, state, err := t.examineAccount(ctx)
	if err != nil || state == workflow.Done {
		return err
	}
	key, err := t.key(ctx, accountKey, a.Key)
	if err != nil {
		return err
	}
	data, err := certs.EncodePublicKey(key.Public())
	if err != nil {
		return fmt.Errorf("%s: %w", t.path(accountPub), err)
	}
	// kubeadm v1.37 uses the mode of the private key here too.
	return t.put(ctx, accountPub, data, keyPerm)
}
