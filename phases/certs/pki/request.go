package pki

import (
	"context"
	"crypto"
	"errors"
	"fmt"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

func (i item) request() string { return i.base + ".csr" }

// RequestPhase makes a private key and a certificate signing request for each
// certificate that an external CA issues for this node, in kubeadm's layout
// (v1.37, phases/certs/certlist.go). An existing key is kept and used.
func RequestPhase() workflow.Phase[Task] {
	p := workflow.Phase[Task]{Name: "certs", Title: "make keys and signing requests for certificates"}
	for _, it := range items() {
		if it.authority() {
			continue
		}
		p.Phases = append(p.Phases, workflow.Phase[Task]{
			Name: it.name, Title: it.title, Skip: it.skip,
			Writes: []string{defaultDir + "/" + it.key(), defaultDir + "/" + it.request()},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				_, state, err := t.examineRequest(ctx, it)
				return state, err
			},
			Apply: func(ctx context.Context, t *Task) error { return t.makeRequest(ctx, it) },
		})
	}
	return p
}

// Requests lists the paths of the signing requests of RequestPhase.
func Requests(t *Task) []string {
	var list []string
	for _, it := range t.needed(false) {
		list = append(list, t.path(it.request()))
	}
	return list
}

// examineRequest returns the existing key. If it returns Missing without an error,
// the request, and the key if it is nil, can be made.
func (t *Task) examineRequest(ctx context.Context, it item) (crypto.Signer, workflow.State, error) {
	p, err := t.load(ctx, it)
	if err != nil {
		return nil, workflow.Missing, err
	}
	data, err := t.read(ctx, it.request())
	switch {
	case err != nil:
		return nil, workflow.Missing, err
	case p.Key == nil && p.Cert != nil:
		return nil, workflow.Missing, t.halfPair(it)
	case p.Key == nil && data != nil:
		return nil, workflow.Missing, t.badRequest(it, errors.New(t.path(it.key())+", its private key, does not exist"))
	case data == nil:
		return p.Key, workflow.Missing, nil
	}
	if err := certs.VerifyRequest(data, it.leaf(t), p.Key); err != nil {
		return p.Key, workflow.Missing, t.badRequest(it, err)
	}
	return p.Key, workflow.Done, nil
}

func (t *Task) makeRequest(ctx context.Context, it item) error {
	key, state, err := t.examineRequest(ctx, it)
	if err != nil || state == workflow.Done {
		return err
	}
	if key, err = t.key(ctx, it.key(), key); err != nil {
		return err
	}
	data, err := certs.CreateRequest(it.leaf(t), key)
	if err != nil {
		return fmt.Errorf("%s: %w", t.path(it.request()), err)
	}
	// kubeadm v1.37 writes requests with the mode of keys.
	return t.put(ctx, it.request(), data, keyPerm)
}

func (t *Task) badRequest(it item, why error) error {
	return &faults.Fault{
		What:  fmt.Sprintf("%s is not the signing request that this node needs", t.path(it.request())),
		Why:   why,
		Fixes: faults.Words(t.remove(it.request())),
	}
}
