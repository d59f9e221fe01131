package renewal

import (
	"context"
	"errors"
	"path"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// RequestPhases make a new key and a signing request for each selected item in the
// directory Requests, for an external CA: NAME.key and NAME.csr. The certificates in
// use do not change.
func RequestPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{Name: "check", Title: "check the certificates and the clock", Apply: check},
		{Name: "requests", Title: "make keys and signing requests", Skip: (*Task).nothing, Observe: observeRequests, Apply: makeRequests},
	}
}

// Requested returns the paths of the signing requests.
func (t *Task) Requested() []string {
	var list []string
	for _, p := range t.plans {
		if p.skip == "" {
			list = append(list, t.request(p))
		}
	}
	return list
}

func (t *Task) request(p *plan) string { return path.Join(t.Requests, p.Name+".csr") }

func observeRequests(ctx context.Context, t *Task) (workflow.State, error) {
	missing, err := t.unrequested(ctx)
	return workflow.DoneIf(len(missing) == 0, err)
}

// unrequested returns the plans without a request, with the keys that exist.
func (t *Task) unrequested(ctx context.Context) (map[*plan]certs.Pair, error) {
	missing := map[*plan]certs.Pair{}
	read := keypair.From(ctx, t.Host)
	for _, p := range t.plans {
		if p.skip != "" {
			continue
		}
		file := path.Join(t.Requests, p.Name+".key")
		pair, problems := keypair.Load(read, keypair.Files{Key: file})
		data, err := read(t.request(p))
		if len(problems) > 0 {
			err = errors.Join(err, problems)
		}
		if err == nil && data != nil && pair.Key != nil {
			err = certs.VerifyRequest(data, t.leaf(p), pair.Key)
		}
		if err != nil {
			return nil, faults.CodeFailed.Fault(t.Requests+" has other files for "+p.Name, err, "name an empty directory: --csr-dir")
		}
		if data == nil || pair.Key == nil {
			missing[p] = pair
		}
	}
	return missing, nil
}

func makeRequests(ctx context.Context, t *Task) error {
	missing, err := t.unrequested(ctx)
	if err != nil {
		return err
	}
	for p, pair := range missing {
		files := map[string][]byte{}
		if pair.Key == nil {
			algorithm := t.Algorithm
			if algorithm == "" && p.old.pair.Cert != nil {
				algorithm = certs.AlgorithmOf(p.old.pair.Cert.PublicKey)
			}
			if pair.Key, files[p.Name+".key"], err = keypair.NewKey(ctx, nil, algorithm); err != nil {
				return err
			}
		}
		if files[p.Name+".csr"], err = certs.CreateRequest(t.leaf(p), pair.Key); err != nil {
			return err
		}
		if err := t.Host.WritePrivate(ctx, t.Requests, files); err != nil {
			return err
		}
	}
	return nil
}
