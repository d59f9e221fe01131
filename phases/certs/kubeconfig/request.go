package kubeconfig

import (
	"context"
	"crypto"
	"errors"
	"fmt"

	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

var errLostKey = errors.New("the kubeconfig with its private key does not exist")

// RequestPhase makes, for each user, a kubeconfig with a new private key and without
// a certificate, and a signing request next to it, in kubeadm's layout (v1.37,
// phases/certs/kubeconfig). An existing kubeconfig is kept, and its key is used.
func RequestPhase() workflow.Phase[Task] {
	p := workflow.Phase[Task]{Name: "kubeconfig", Title: "make keys and signing requests for kubeconfig files"}
	for _, u := range users() {
		p.Phases = append(p.Phases, workflow.Phase[Task]{
			Name: u.name, Title: u.title,
			Writes: []string{"/etc/kubernetes/" + u.file(), "/etc/kubernetes/" + u.file() + ".csr"},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				_, state, err := t.examineRequest(ctx, u)
				return state, err
			},
			Apply: func(ctx context.Context, t *Task) error { return t.makeRequest(ctx, u) },
		})
	}
	return p
}

// Requests lists the paths of the signing requests of RequestPhase.
func Requests(t *Task) []string {
	var list []string
	for _, u := range users() {
		list = append(list, t.request(u))
	}
	return list
}

func (t *Task) request(u user) string { return t.file(u) + ".csr" }

// examineRequest returns the key of an existing kubeconfig.
func (t *Task) examineRequest(ctx context.Context, u user) (crypto.Signer, workflow.State, error) {
	f, err := t.load(ctx, u)
	if err != nil {
		return nil, workflow.Missing, err
	}
	data, err := t.read(ctx, t.request(u))
	switch {
	case err != nil:
		return nil, workflow.Missing, err
	case f == nil && data != nil:
		return nil, workflow.Missing, t.badRequest(u, errLostKey)
	case f == nil:
		return nil, workflow.Missing, nil
	}
	pair, problems := keypair.OfUser(ctx, t.Host, t.Dir, f.User)
	switch {
	case len(problems) > 0:
		return nil, workflow.Missing, t.bad(u, problems[0])
	case pair.Key == nil:
		return nil, workflow.Missing, t.bad(u, errNoKey)
	case data == nil:
		return pair.Key, workflow.Missing, nil
	}
	if err := certs.VerifyRequest(data, u.leaf(t), pair.Key); err != nil {
		return pair.Key, workflow.Missing, t.badRequest(u, err)
	}
	return pair.Key, workflow.Done, nil
}

// makeRequest makes the request and, if missing, the kubeconfig, without a
// certificate, and without the CA if that does not exist.
func (t *Task) makeRequest(ctx context.Context, u user) error {
	key, state, err := t.examineRequest(ctx, u)
	if err != nil || state == workflow.Done {
		return err
	}
	if key == nil {
		ca, err := t.loadCA(ctx)
		if err != nil {
			return err
		}
		var data []byte
		if key, data, err = keypair.NewKey(ctx, t.Keys, t.Algorithm); err != nil {
			return fmt.Errorf("%s: %w", t.file(u), err)
		}
		if err := t.write(ctx, u, ca, &api.AuthInfo{ClientKeyData: data}); err != nil {
			return err
		}
	}
	data, err := certs.CreateRequest(u.leaf(t), key)
	if err != nil {
		return fmt.Errorf("%s: %w", t.request(u), err)
	}
	return t.put(ctx, t.request(u), data)
}

func (t *Task) badRequest(u user, why error) error {
	return &faults.Fault{
		What:  fmt.Sprintf("%s is not the signing request that this node needs", t.request(u)),
		Why:   why,
		Fixes: faults.Words(fmt.Sprintf("remove %s and run again: hactl makes what is missing", t.request(u))),
	}
}
