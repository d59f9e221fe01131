package renewal

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
)

// renewed reports whether the node has a new certificate that fits: another one than
// before this run, or before the interrupted run that this one continues.
func (t *Task) renewed(ctx context.Context, p *plan) (bool, error) {
	now, err := t.load(ctx, p.Item, "")
	if err != nil || now.broken() {
		return false, err
	}
	if t.brought() {
		signed, _, err := t.signed(ctx, p)
		return err == nil && signed.Cert != nil && signed.Cert.Equal(now.pair.Cert), err
	}
	if old := p.old.pair.Cert; old != nil && old.Equal(now.pair.Cert) {
		return false, nil
	}
	return len(keypair.Issued(now.pair, keypair.Files{Cert: p.File}, p.cas(), t.leaf(p), t.now())) == 0, nil
}

func (t *Task) renew(ctx context.Context, p *plan) error {
	now, err := t.load(ctx, p.Item, "")
	if err != nil {
		return err
	}
	source := t.issue
	if t.brought() {
		source = t.signed
	}
	pair, key, err := source(ctx, p)
	if err != nil {
		return err
	}
	contents, err := now.replaced(pair, key, p.cas())
	if err != nil {
		return err
	}
	if err := t.Host.ReplaceFiles(ctx, contents...); err != nil {
		return fmt.Errorf("replace %s: %w", p.File, err)
	}
	return nil
}

// algorithm returns the key algorithm for an item's new key.
func (t *Task) algorithm(p *plan) certs.Algorithm {
	if old := p.old.pair.Cert; old != nil && (t.Algorithm == "" || p.Itself) {
		return certs.AlgorithmOf(old.PublicKey)
	}
	return t.Algorithm
}

// makeKeys gives a new key to an item, and to all others that still need one of the same algorithm. It makes them
// together, because RSA keys take long.
func (t *Task) makeKeys(ctx context.Context, first *plan) error {
	algorithm := t.algorithm(first)
	due := []*plan{first}
	for _, p := range t.plans {
		if p == first || p.skip != "" || t.algorithm(p) != algorithm {
			continue
		}
		if done, _ := t.renewed(ctx, p); !done { // its own phase reports an error
			due = append(due, p)
		}
	}
	pool := certs.NewPool(algorithm, len(due))
	defer pool.Close()
	for _, p := range due {
		var err error
		if p.key, p.encodedKey, err = keypair.NewKey(ctx, pool, algorithm); err != nil {
			return err
		}
	}
	return nil
}

func (t *Task) issue(ctx context.Context, p *plan) (pair certs.Pair, key []byte, err error) {
	if p.key == nil {
		if err := t.makeKeys(ctx, p); err != nil {
			return pair, nil, err
		}
	}
	authority := certs.Authority{Cert: p.ca.Cert, Key: p.ca.Key}
	made, err := authority.Issue(t.leaf(p), p.key, t.now())
	if err != nil {
		return pair, nil, fmt.Errorf("%s: %w", p.Name, err)
	}
	if len(p.ca.Chain) > 0 { // during a rotation, clients that know only the old CA need its cross-signature
		if i := slices.IndexFunc(p.old.pair.Chain, certs.SameAuthorityAs(p.ca.Cert)); i >= 0 {
			made.Chain = p.old.pair.Chain[i : i+1]
		}
	}
	if p.ownCA {
		made.Chain = p.cas()
	}
	return *made, p.encodedKey, nil
}

// brought reports whether the certificates exist already: from an external CA, or in
// a backup.
func (t *Task) brought() bool { return t.From != "" || t.Restore != "" }

// signed returns an existing certificate and its key, judged as a new one.
func (t *Task) signed(ctx context.Context, p *plan) (pair certs.Pair, key []byte, err error) {
	f, fix := keypair.Pair(path.Join(t.From, p.Name)), "choose another backup, or make new certificates: hactl certs renew "+t.argument()
	if t.Restore != "" {
		c, err := t.load(ctx, p.Item, t.Restore)
		if err != nil {
			return pair, nil, err
		}
		pair, f = c.pair, keypair.Files{Cert: path.Join(t.Restore, p.File), Key: path.Join(t.Restore, p.File)}
	} else {
		fix = "sign " + path.Join(t.From, p.Name) + ".csr with the external CA of " + p.CA.Cert + ", and save the certificate as " + f.Cert
		var problems keypair.Problems
		if pair, problems = keypair.Load(keypair.From(ctx, t.Host), f); len(problems) > 0 {
			return pair, nil, faults.CodeFailed.Fault(problems[0].File+" cannot be read", problems[0].Err, fix)
		}
	}
	switch {
	case pair.Key == nil:
		return pair, nil, faults.CodeFailed.Fault(f.Key+" has no private key", nil, "make keys and signing requests: hactl certs renew "+t.argument()+" --csr-dir DIR")
	case pair.Cert == nil:
		return pair, nil, faults.CodeFailed.Fault(f.Cert+" does not exist", nil, fix)
	}
	if problems := keypair.Issued(pair, f, p.cas(), t.leaf(p), t.now()); len(problems) > 0 {
		return pair, nil, faults.CodeFailed.Fault(f.Cert+" cannot take the place of "+p.File, problems, problems.Fixes(fix)...)
	}
	private, err := certs.EncodeKey(pair.Key)
	return pair, private, err
}
