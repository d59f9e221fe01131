package pki

import (
	"context"
	"crypto"
	"fmt"
	"io/fs"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
)

const (
	keyPerm  = 0o600
	certPerm = 0o644
)

// read returns nil without an error for a file that does not exist.
func (t *Task) read(ctx context.Context, name string) ([]byte, error) {
	return keypair.From(ctx, t.Host)(t.path(name))
}

// files returns the files of an item. Cn is that of an authority.
func (t *Task) files(it item) keypair.Files {
	f := keypair.Files{Cert: t.path(it.cert()), Key: t.path(it.key())}
	if it.authority() {
		f.CN = it.cn
	}
	return f
}

// load reads the two files of an item. A file that does not exist leaves nil.
func (t *Task) load(ctx context.Context, it item) (certs.Pair, error) {
	p, problems := keypair.Load(keypair.From(ctx, t.Host), t.files(it))
	return p, t.unreadable(problems, !it.authority(), it.cert(), it.key())
}

// unreadable returns the first problem as a fault, nil without problems. Removing
// files is a fix if hactl can replace them, which it cannot do with a user's CA.
func (t *Task) unreadable(problems keypair.Problems, replaceable bool, files ...string) error {
	if len(problems) == 0 {
		return nil
	}
	if err := problems.Unread(); err != nil {
		return err
	}
	fix := "put the right file there"
	if replaceable {
		fix += ", or " + t.remove(files...)
	}
	return &faults.Fault{What: problems[0].File + " cannot be read", Why: problems[0].Err, Fixes: faults.Words(problems[:1].Fixes(fix)...)}
}

// key returns the key that an interrupted run left in the file, or makes and writes
// a new one. Keys are written before their certificates, so an interrupted run
// leaves at most a key without certificate, which the next run uses.
func (t *Task) key(ctx context.Context, name string, left crypto.Signer) (crypto.Signer, error) {
	if left != nil {
		return left, nil
	}
	key, data, err := keypair.NewKey(ctx, t.Keys, t.Algorithm)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.path(name), err)
	}
	return key, t.put(ctx, name, data, keyPerm)
}

func (t *Task) put(ctx context.Context, name string, data []byte, perm fs.FileMode) error {
	if err := t.Host.WriteFile(ctx, t.path(name), data, perm); err != nil {
		return fmt.Errorf("write %s: %w", t.path(name), err)
	}
	return nil
}

// remove returns the fix after which hactl regenerates the files.
func (t *Task) remove(names ...string) string {
	var list []string
	for _, name := range names {
		list = append(list, t.path(name))
	}
	text := list[len(list)-1]
	if len(list) > 1 {
		text = strings.Join(list[:len(list)-1], ", ") + " and " + text
	}
	return "remove " + text + " and run again: hactl makes what is missing"
}
