package rotateca

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// issuer returns the successor of a certificate, and its key, in PEM.
type issuer func(ctx context.Context, c change, file string, old *x509.Certificate) (cert, key []byte, err error)

// editor collects the changes that bring the host's files to the stage.
type editor struct {
	*Task
	issue issuer
	edits []redo
}

var errOutdated = errors.New("a certificate must be replaced")

func observeFiles(ctx context.Context, t *Task) (workflow.State, error) {
	if t.state.Stage != t.stage() || t.lacksSigner(ctx) {
		return workflow.Missing, nil
	}
	return workflow.DoneIf(t.filesFit(ctx))
}

// filesFit reports whether the stage would change no file.
func (t *Task) filesFit(ctx context.Context) (bool, error) {
	e := editor{Task: t, issue: func(context.Context, change, string, *x509.Certificate) ([]byte, []byte, error) {
		return nil, nil, errOutdated
	}}
	err := e.collect(ctx)
	if errors.Is(err, errOutdated) {
		return false, nil
	}
	return err == nil && len(e.edits) == 0, err
}

func writeFiles(ctx context.Context, t *Task) error {
	if t.state.Secrets == nil { // a file was put back after the last stage
		t.state.Secrets = newSecrets()
	}
	e := editor{Task: t, issue: t.reissue}
	if err := e.collect(ctx); err != nil {
		return err
	}
	if len(e.edits) > 0 {
		if err := t.checkRestarts(ctx, t.stage()); err != nil {
			return err
		}
	}
	if err := t.separateSigner(ctx); err != nil {
		return err
	}
	if t.isWorker() && t.state.Stage == "" { // from here on, a rollback waits for it
		if err := t.annotate(ctx, t.plan.id+"/"); err != nil {
			return err
		}
	}
	if t.stage().final() && !t.isWorker() {
		if err := t.retire(ctx); err != nil {
			return err
		}
	}
	if t.stage().switches() { // a worker has no file of the service account key
		t.state.Written = t.Now()
	}
	t.state.Stage, t.state.Redo = t.stage(), e.edits
	clear(t.state.Secrets.Requests)
	if err := t.saveState(ctx); err != nil {
		return err
	}
	if err := t.writeSigner(ctx); err != nil {
		return err
	}
	return t.replay(ctx)
}

func (e *editor) collect(ctx context.Context) error {
	var failed []error
	each := func(files []string, convert func(file string, data []byte) ([]byte, error)) {
		for _, file := range files {
			data, err := e.Host.ReadFile(ctx, file)
			if err == nil {
				var want []byte
				want, err = convert(file, data)
				e.set(file, data, want)
			}
			failed = append(failed, err)
		}
	}
	each(e.layout.bundles, func(_ string, data []byte) ([]byte, error) { return e.plan.bundle(data, e.stage()), nil })
	each(e.layout.signers, func(_ string, data []byte) ([]byte, error) { return e.signerOnly(data), nil })
	each(e.layout.keys, func(file string, data []byte) ([]byte, error) { return e.signingKey(ctx, file, data) })
	each(e.layout.kubeconfigs, func(file string, data []byte) ([]byte, error) { return e.kubeconfig(ctx, file, data) })
	for _, f := range e.layout.leaves {
		failed = append(failed, e.leafFiles(ctx, f))
	}
	return cmp.Or(failed...)
}

func (e *editor) set(file string, have, want []byte) {
	if !bytes.Equal(have, want) {
		e.edits = append(e.edits, redo{Path: file, Data: want, Replaces: digest(have)})
	}
}

func (e *editor) signerOnly(data []byte) []byte {
	if e.stage().signer() == newKey {
		return e.plan.bundle(data, finish)
	}
	return e.plan.bundle(data, withdraw)
}

func (e *editor) signingKey(ctx context.Context, file string, data []byte) ([]byte, error) {
	key, err := certs.ParseKey(data)
	signer := e.stage().signer()
	for _, c := range e.plan.changes {
		if err != nil || !certs.SamePublicKey(key.Public(), c.Anchors[signer.other()].public) {
			continue
		}
		if data = e.privatePEM(ctx, c, signer); data == nil {
			return nil, cannotReplace(file, c.Key, signer)
		}
	}
	return data, nil
}

func cannotReplace(file string, k Key, s side) error {
	return faults.CodeFailed.Fault(fmt.Sprintf("%s cannot be replaced: this host lacks the %s key %q", file, s, k), nil,
		"copy "+state.RotationName+" from another control plane, and run the same command again")
}

// leaf returns a certificate and its key as the stage needs them.
func (e *editor) leaf(ctx context.Context, file string, cert, key []byte) ([]byte, []byte, error) {
	list, err := certs.ParseCerts(cert)
	for _, c := range e.plan.changes {
		if err != nil || !c.Anchors[e.stage().signer().other()].issued(list[0]) {
			continue
		}
		if e.isWorker() && !e.ofKubelet(file, list[0]) {
			continue // such as a copy of admin.conf, which only a control plane can sign
		}
		return e.issue(ctx, c, file, list[0])
	}
	return cert, key, nil
}

func (e *editor) leafFiles(ctx context.Context, f keypair.Files) error {
	haveCert, certErr := e.Host.ReadFile(ctx, f.Cert)
	haveKey, keyErr := e.Host.ReadFile(ctx, f.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return err
	}
	cert, key, err := e.leaf(ctx, f.Cert, haveCert, haveKey)
	if err != nil {
		return err
	}
	if f.Cert != f.Key {
		e.set(f.Key, haveKey, key)
	} else if !bytes.Equal(cert, haveCert) {
		cert = slices.Concat(cert, key)
	}
	e.set(f.Cert, haveCert, e.bridged(f.Cert, cert))
	return nil
}

func (e *editor) kubeconfig(ctx context.Context, file string, data []byte) ([]byte, error) {
	k, err := nodefiles.ParseKubeconfig(data)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	changed := false
	set := func(field *[]byte, want []byte) {
		changed = changed || !bytes.Equal(*field, want)
		*field = want
	}
	for _, c := range k.Clusters {
		set(&c.CertificateAuthorityData, e.plan.bundle(c.CertificateAuthorityData, e.stage()))
	}
	for _, u := range k.AuthInfos {
		cert, key, err := e.leaf(ctx, file, u.ClientCertificateData, u.ClientKeyData)
		if err != nil {
			return nil, err
		}
		set(&u.ClientCertificateData, cert)
		if set(&u.ClientKeyData, key); len(key) > 0 {
			u.ClientKey = ""
		}
	}
	if !changed {
		return data, nil
	}
	return clientcmd.Write(*k.Config)
}
