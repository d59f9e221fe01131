package rotateca

import (
	"bytes"
	"context"
	"path"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// The controller manager signs only with a file that holds one certificate (kubernetes v1.37,
// pkg/controller/certificates/signer/ca_provider.go). While ca.crt has two, its manifest names
// nodefiles.SignerCert instead.

func (t *Task) needsSigner() bool { return t.Plane != nil && t.plan.has(ClusterCA) }

func (t *Task) lacksSigner(ctx context.Context) bool {
	return t.needsSigner() && !t.stage().final() && !nodefiles.Any(ctx, t.Host, t.file(nodefiles.SignerCert))
}

func (t *Task) writeSigner(ctx context.Context) error {
	if !t.lacksSigner(ctx) {
		return nil
	}
	c, _ := t.plan.find(ClusterCA)
	if err := t.Host.WriteFile(ctx, t.file(nodefiles.SignerCert), c.Anchors[t.stage().signer()].encode(), 0o644); err != nil {
		return err
	}
	return t.readLayout(ctx)
}

// separateSigner has the controller manager name its own file before ca.crt gets a second certificate. It reads
// the file only as the leader, so it could otherwise end long after an interrupted run, and so could a rollback of
// its manifest.
func (t *Task) separateSigner(ctx context.Context) error {
	if !t.needsSigner() || t.stage() != trust {
		return nil
	}
	t.state.Stage = trust // from here on, the next run mends an interrupted restart
	if err := t.saveState(ctx); err != nil {
		return err
	}
	if err := t.writeSigner(ctx); err != nil {
		return err
	}
	return t.swapSigner(ctx)
}

// signerManifest returns the controller manager's manifest for a stage, nil if it is in use. It
// edits the text, so that the rotation ends with the user's file as it was.
func (t *Task) signerManifest(ctx context.Context, s stage) ([]byte, error) {
	if !t.needsSigner() {
		return nil, nil
	}
	file := staticpod.Path(config.ManifestsDir, controller)
	have, err := t.Host.ReadFile(ctx, file)
	if err != nil {
		return nil, err
	}
	want, from, to := have, "ca.crt", nodefiles.SignerCert
	if s.final() {
		from, to = to, from
	}
	for _, prefix := range signingFlags() {
		flag := prefix + "-cert-file"
		named, value := t.flagFile(controller, flag), t.flag(controller, flag)
		if named != t.file(from) && (s.final() || !slices.Contains(t.layout.bundles, named)) {
			continue
		}
		argument, next := []byte("--"+flag+"="+value), path.Join(path.Dir(value), to)
		mounted, _ := staticpod.HostPath(t.layout.pods[controller], next)
		if named != t.file(from) || mounted != t.file(to) || !bytes.Contains(want, argument) {
			return nil, faults.CodeUnsafe.Fault("hactl cannot change --"+flag+" in "+file, nil,
				"write it as --"+flag+"="+t.file(from)+", and mount all of "+t.CertDir)
		}
		want = bytes.ReplaceAll(want, argument, []byte("--"+flag+"="+next))
	}
	if bytes.Equal(have, want) && !restart.Interrupted(ctx, t.Host, controller) {
		return nil, nil
	}
	return want, nil
}
