package pki

import (
	"context"
	"fmt"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

func authorityPhase(it item) workflow.Phase[Task] {
	p := workflow.Phase[Task]{
		Name: it.name, Title: it.title, Skip: it.skip,
		Writes: []string{defaultDir + "/" + it.cert(), defaultDir + "/" + it.key()},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			_, state, err := t.examineCA(ctx, it)
			return state, err
		},
		Apply: func(ctx context.Context, t *Task) error { return t.makeCA(ctx, it) },
	}
	return converting(p, it.cert(), it.key())
}

// examineCA returns the existing files of an authority. If it returns Missing
// without an error, the authority can be made; the pair may have a key.
func (t *Task) examineCA(ctx context.Context, it item) (certs.Pair, workflow.State, error) {
	p, err := t.load(ctx, it)
	if err != nil {
		return p, workflow.Missing, err
	}
	leafs, err := t.existing(ctx, issued(it))
	switch {
	case err != nil:
		return p, workflow.Missing, err
	case p.Cert == nil && len(leafs) > 0:
		return p, workflow.Missing, t.lostCA(it, leafs)
	case p.Cert == nil:
		return p, workflow.Missing, nil
	}
	if problems := t.judgeCA(it, p, issued(it)); len(problems) > 0 {
		return p, workflow.Missing, t.badCA(it, problems)
	}
	for _, warning := range keypair.Warnings(p, t.files(it), t.now(), t.leaves(issued(it))...) {
		workflow.Warn(ctx, warning.Error()+"; use another CA, or rotate it in time: https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/")
	}
	return p, workflow.Done, nil
}

// judgeCA judges an authority that issues the items.
func (t *Task) judgeCA(ca item, p certs.Pair, list []item) keypair.Problems {
	return keypair.Authority(p, t.files(ca), nil, t.now(), t.leaves(list)...)
}

// leaves returns the wanted properties of the items.
func (t *Task) leaves(list []item) (leaves []certs.Leaf) {
	for _, it := range list {
		leaves = append(leaves, it.leaf(t))
	}
	return leaves
}

// badCA refuses an authority. It is the user's, so no fix removes it.
func (t *Task) badCA(it item, problems keypair.Problems) error {
	return &faults.Fault{
		What: t.path(it.cert()) + " cannot be used as a CA", Why: problems,
		Fixes: faults.Words(problems.Fixes(fmt.Sprintf("put the right CA and its key into %s and %s",
			t.path(it.cert()), t.path(it.key())))...),
	}
}

// existing returns the certificate and key files of those items whose
// certificate exists.
func (t *Task) existing(ctx context.Context, list []item) ([]string, error) {
	var names []string
	for _, it := range list {
		data, err := t.read(ctx, it.cert())
		if err != nil {
			return nil, err
		}
		if data != nil && it.skip(t) == "" {
			names = append(names, it.cert(), it.key())
		}
	}
	return names, nil
}

// lostCA refuses to make a new authority, which would invalidate the certificates
// that the old one signed. The old one may still be found.
func (t *Task) lostCA(it item, leafs []string) error {
	return &faults.Fault{
		What: t.path(it.cert()) + " is missing",
		Why:  fmt.Errorf("%s exists, which it signed", t.path(leafs[0])),
		Fixes: faults.Words(
			fmt.Sprintf("put %s and %s back, for instance from a backup", t.path(it.cert()), t.path(it.key())),
			"or, for a new CA, "+t.remove(leafs...),
		),
	}
}

func (t *Task) makeCA(ctx context.Context, it item) error {
	p, state, err := t.examineCA(ctx, it)
	if err != nil || state == workflow.Done {
		return err
	}
	key, err := t.key(ctx, it.key(), p.Key)
	if err != nil {
		return err
	}
	ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: it.cn, Validity: t.CAValidity}, key, t.now())
	if err != nil {
		return err
	}
	return t.put(ctx, it.cert(), certs.EncodeCert(ca.Cert), certPerm)
}

// checkShared verifies the files that all control-plane nodes share.
func checkShared(ctx context.Context, t *Task) error {
	var missing []string
	for _, it := range t.needed(true) {
		p, err := t.load(ctx, it)
		if err != nil {
			return err
		}
		if p.Cert == nil {
			missing = append(missing, t.path(it.cert()))
		} else if problems := t.judgeCA(it, p, issued(it)); len(problems) > 0 {
			return &faults.Fault{
				What: t.path(it.cert()) + " is not a CA of the cluster", Why: problems,
				Fixes: faults.Words(problems.Fixes(fmt.Sprintf("move %s and %s away, then %s",
					t.path(it.cert()), t.path(it.key()), downloadText))...),
			}
		}
	}
	account, _, err := t.examineAccount(ctx)
	if err != nil {
		return err
	}
	if account.Key == nil {
		missing = append(missing, t.path(accountKey))
	}
	if account.Public == nil {
		missing = append(missing, t.path(accountPub))
	}
	if len(missing) == 0 {
		return t.convert(ctx, accountKey, accountPub)
	}
	return &faults.Fault{
		What:  "files of the cluster are missing on this node: " + strings.Join(missing, ", "),
		Fixes: faults.Words(downloadText),
	}
}
