package pki

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

func leafPhase(it item, from source) workflow.Phase[Task] {
	ca := lookup(it.ca)
	p := workflow.Phase[Task]{
		Name: it.name, Title: it.title, Skip: it.skip, Flags: it.flags,
		Reads:  []string{defaultDir + "/" + ca.cert(), defaultDir + "/" + ca.key()},
		Writes: []string{defaultDir + "/" + it.cert(), defaultDir + "/" + it.key()},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			x, err := t.examineLeaf(ctx, it, from)
			return x.state, err
		},
		Apply: func(ctx context.Context, t *Task) error { return t.makeLeaf(ctx, it, from) },
	}
	return converting(p, ca.cert(), ca.key(), it.cert(), it.key())
}

// exam is the state of a certificate and its authority.
type exam struct {
	pair  certs.Pair
	ca    certs.Pair
	state workflow.State
}

// examineLeaf compares a certificate with what this node needs. If it returns
// Missing without an error, the authority can issue it.
func (t *Task) examineLeaf(ctx context.Context, it item, from source) (exam, error) {
	var x exam
	ca := lookup(it.ca)
	var err error
	if x.ca, err = t.load(ctx, ca); err != nil {
		return x, err
	}
	if x.pair, err = t.load(ctx, it); err != nil {
		return x, err
	}
	if x.ca.Cert == nil {
		return x, t.missingCA(it, ca, x.pair, from)
	}
	if problems := t.judgeCA(ca, x.ca, []item{it}); len(problems) > 0 {
		return x, t.badCA(ca, problems)
	}
	switch {
	case x.pair.Cert == nil && x.ca.Key == nil:
		return x, t.externalCA(it)
	case x.pair.Cert == nil:
		return x, nil
	case x.pair.Key == nil:
		return x, t.halfPair(it)
	}
	if problems := keypair.Issued(x.pair, t.files(it), append([]*x509.Certificate{x.ca.Cert}, x.ca.Chain...), it.leaf(t), t.now()); len(problems) > 0 {
		return x, t.badLeaf(it, ca, x, problems)
	}
	if x.pair.KeyInCert {
		workflow.Warn(ctx, fmt.Sprintf("%s contains a private key, and other users can read it; leave only the certificates there: the key belongs in %s", t.path(it.cert()), t.path(it.key())))
	}
	x.state = workflow.Done
	return x, nil
}

func (t *Task) makeLeaf(ctx context.Context, it item, from source) error {
	x, err := t.examineLeaf(ctx, it, from)
	if err != nil || x.state == workflow.Done {
		return err
	}
	key, err := t.key(ctx, it.key(), x.pair.Key)
	if err != nil {
		return err
	}
	authority := certs.Authority{Cert: x.ca.Cert, Key: x.ca.Key}
	pair, err := authority.Issue(it.leaf(t), key, t.now())
	if err != nil {
		return fmt.Errorf("%s: %w", t.path(it.cert()), err)
	}
	if problems := certs.Verify(*pair, x.ca.Cert, it.leaf(t), t.now()); len(problems) > 0 {
		return &faults.Fault{
			What: fmt.Sprintf("%s cannot sign %s: clients would refuse it", t.path(lookup(it.ca).cert()), t.path(it.cert())), Why: problems,
			Fixes: faults.Words("use another CA, or let hactl make one: it does if there is none"),
		}
	}
	return t.put(ctx, it.cert(), certs.EncodeCert(pair.Cert), certPerm)
}

func (t *Task) missingCA(it, ca item, p certs.Pair, from source) error {
	if p.Cert != nil {
		return t.lostCA(ca, []string{it.cert(), it.key()})
	}
	return &faults.Fault{
		What:  fmt.Sprintf("%s is missing, which signs %s", t.path(ca.cert()), t.path(it.cert())),
		Fixes: faults.Words(from(ca)),
	}
}

// externalCA lists all certificates that an external CA must issue.
func (t *Task) externalCA(list ...item) error {
	var missing, keys []string
	for _, it := range list {
		missing = append(missing, t.path(it.cert()))
		if key := t.path(lookup(it.ca).key()); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	what := "%s is missing, and hactl cannot issue it"
	if len(missing) > 1 {
		what = "certificates are missing, and hactl cannot issue them: %s"
	}
	return &faults.Fault{
		What: fmt.Sprintf(what, strings.Join(missing, ", ")),
		Why:  fmt.Errorf("%s is missing, so the CA is external: %w", strings.Join(keys, ", "), certs.ErrExternalCA),
		Fixes: faults.Words(
			"make the private keys and the signing requests: hactl certs generate-csr",
			"sign each NAME.csr with the external CA and save the certificate next to it as NAME.crt",
			"or put the CA's key there: "+strings.Join(keys, ", "),
		),
	}
}

func (t *Task) halfPair(it item) error {
	return &faults.Fault{
		What:  fmt.Sprintf("%s exists, but its private key %s does not", t.path(it.cert()), t.path(it.key())),
		Fixes: faults.Words("put "+t.path(it.key())+" back", "or "+t.remove(it.cert())),
	}
}

func (t *Task) badLeaf(it, ca item, x exam, problems keypair.Problems) error {
	fix := t.remove(it.cert(), it.key())
	if x.ca.Key == nil {
		fix = fmt.Sprintf("issue %s and %s again with the external CA of %s", t.path(it.cert()), t.path(it.key()), t.path(ca.cert()))
	}
	return &faults.Fault{
		What: t.path(it.cert()) + " is not the certificate this node needs", Why: problems,
		Fixes: faults.Words(problems.Fixes(fix)...),
	}
}
