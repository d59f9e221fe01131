package pki

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/workflow"
)

// Problems returns everything in the certificates directory that would make Phase
// fail. It changes nothing. Missing files are not a problem if hactl can make
// them.
func Problems(ctx context.Context, t *Task) []error {
	var found []error
	var elsewhere []item // to be issued by an external CA
	for _, ca := range t.needed(true) {
		_, state, err := t.examineCA(ctx, ca)
		if err != nil {
			// Its certificates cannot be judged without it.
			found = append(found, err)
			continue
		}
		for _, it := range issued(ca) {
			if state == workflow.Missing {
				_, err = t.load(ctx, it)
			} else {
				_, err = t.examineLeaf(ctx, it, initSource)
			}
			switch {
			case errors.Is(err, certs.ErrExternalCA):
				elsewhere = append(elsewhere, it)
			case err != nil:
				found = append(found, err)
			}
		}
	}
	if len(elsewhere) > 0 {
		found = append(found, t.externalCA(elsewhere...))
	}
	if _, _, err := t.examineAccount(ctx); err != nil {
		found = append(found, err)
	}
	return found
}

// Certificate is one certificate in the directory.
type Certificate struct {
	Path    string    `json:"path"`
	Expires time.Time `json:"expires"`
}

// Expiry lists the existing certificates in the order of the phases.
func Expiry(ctx context.Context, t *Task) (list []Certificate, err error) {
	for _, it := range items() {
		p, err := t.load(ctx, it)
		if err != nil {
			return nil, err
		}
		if p.Cert != nil && it.skip(t) == "" {
			list = append(list, Certificate{t.path(it.cert()), p.Cert.NotAfter})
		}
	}
	return list, nil
}

// Leaves lists the certificates of one control-plane node, including those of etcd
// even if etcd is external.
func Leaves(t *Task) []keypair.Leaf {
	var list []keypair.Leaf
	for _, it := range items() {
		if !it.authority() {
			list = append(list, keypair.Leaf{Name: it.name, Base: it.base, Authority: lookup(it.ca).base, Want: it.leaf(t)})
		}
	}
	return list
}
