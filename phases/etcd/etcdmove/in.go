package etcdmove

import (
	"bytes"
	"context"
	"errors"
	"path"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
)

// AuthorityPhase gives etcd's CA the place that it has with stacked etcd. Its key has to be there, or
// beside the file that the API server uses.
func AuthorityPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "etcd-ca", Title: "find etcd's CA and its key", Writes: []string{"etcd/ca.crt, etcd/ca.key"},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			missing, err := t.missingAuthority(ctx)
			return workflow.DoneIf(len(missing) == 0, err)
		},
		Apply: func(ctx context.Context, t *Task) error {
			missing, err := t.missingAuthority(ctx)
			if err == nil {
				err = t.Host.Mkdir(ctx, path.Join(t.CertDir, "etcd"), 0o755)
			}
			if key := t.authority(".key"); err == nil && missing[key] != nil {
				err = t.Host.WriteFile(ctx, key, missing[key], 0o600)
			}
			if cert := t.authority(".crt"); err == nil && missing[cert] != nil {
				err = t.Host.WriteFile(ctx, cert, missing[cert], 0o644)
			}
			return err
		},
	}
}

func (t *Task) authority(extension string) string { return path.Join(t.CertDir, "etcd/ca"+extension) }

// missingAuthority returns the content of those of the CA's two files that are not in their place.
func (t *Task) missingAuthority(ctx context.Context) (map[string][]byte, error) {
	cert, key, missing := t.authority(".crt"), t.authority(".key"), map[string][]byte{}
	if t.Client.CAFile == "" {
		return nil, faults.CodeUnsafe.Fault("the API server uses etcd without a CA", errors.New("members on control planes need TLS"), "first give etcd certificates")
	}
	trusted, err := t.Host.ReadFile(ctx, t.Client.CAFile)
	if err != nil {
		return nil, err
	}
	have, err := nodefiles.ReadIfExists(ctx, t.Host, cert)
	switch {
	case err != nil:
		return nil, err
	case have == nil:
		missing[cert] = trusted
	case !sameAuthority(have, trusted):
		return nil, faults.CodeUnsafe.Fault(cert+" is another CA than "+t.Client.CAFile, nil, "move it and its key away, "+again)
	}
	if nodefiles.Any(ctx, t.Host, key) {
		return missing, nil
	}
	for _, beside := range etcdservice.KeysOf(t.Client.CAFile) {
		if missing[key], err = nodefiles.ReadIfExists(ctx, t.Host, beside); err != nil || missing[key] != nil {
			return missing, err
		}
	}
	return nil, faults.CodePreflight.Fault("the key of etcd's CA is not on this node", errors.New("a control plane with a member issues and renews its certificates"),
		"copy it from the host on which etcd was created to "+key+", with mode 0600, "+again)
}

func sameAuthority(a, b []byte) bool {
	x, errX := certs.ParseCerts(a)
	y, errY := certs.ParseCerts(b)
	return errX == nil && errY == nil && bytes.Equal(x[0].RawSubjectPublicKeyInfo, y[0].RawSubjectPublicKeyInfo)
}

// Pull makes sure of the image of a member before etcd counts on it.
func (t *Task) Pull(ctx context.Context, image string) error {
	if there, err := t.Runtime.ImageExists(ctx, image); there || err != nil || t.Imagined {
		return err
	}
	if err := t.Runtime.PullImage(ctx, image); err != nil {
		return faults.CodePreflight.Fault("cannot pull "+image, err, "name an image of the same minor version in etcd.local, and pass that file as --config")
	}
	return nil
}
