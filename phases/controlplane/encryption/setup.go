package encryption

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Setup is the input of the phases of init and join.
type Setup struct {
	Files   host.Files
	API     kube.API // an administrator's
	Cluster *config.Cluster
}

// File returns the key file that the phases provide, "" if there is none.
func (t *Setup) File() string {
	if t.Cluster == nil || atrest.ModeOf(t.Cluster) != atrest.Enabled {
		return ""
	}
	return atrest.File(t.Cluster)
}

func setupPhase(title, writes string) workflow.Phase[Setup] {
	return workflow.Phase[Setup]{
		Name: "encryption-key", Title: title, Hidden: true, Writes: []string{writes},
		Skip: func(t *Setup) string {
			if t.File() == "" {
				return "hactl does not encrypt the Secrets of this cluster"
			}
			return ""
		},
	}
}

// CreatePhase generates the first key of a new cluster.
func CreatePhase() workflow.Phase[Setup] {
	p := setupPhase("generate the key for encryption at rest", path.Join(config.DefaultCertsDir, atrest.FileName))
	p.Observe = func(ctx context.Context, t *Setup) (workflow.State, error) {
		return workflow.DoneIf(nodefiles.Any(ctx, t.Files, t.File()), nil)
	}
	p.Apply = func(ctx context.Context, t *Setup) error {
		if nodefiles.Any(ctx, t.Files, staticpod.Path(config.ManifestsDir, roster.APIServer)) {
			return faults.CodeUnsafe.Fault(t.File()+" is missing", errors.New("a new key would not open the stored Secrets"),
				"copy it from another control plane or from a snapshot")
		}
		return t.Files.WriteFile(ctx, t.File(), atrest.NewKeyring(atrest.NewKey()).Encode(), 0o600)
	}
	return p
}

// SharePhase makes the key available to joining control planes.
func SharePhase() workflow.Phase[Setup] {
	p := setupPhase("store the sealed key for joining control planes", kube.Title(atrest.Secret()))
	p.Observe = func(ctx context.Context, t *Setup) (workflow.State, error) {
		s, err := atrest.Unpublished(ctx, t.API, t.Files)
		return workflow.DoneIf(s == nil, err)
	}
	p.Apply = func(ctx context.Context, t *Setup) error { return atrest.Publish(ctx, t.API, t.Files) }
	return p
}

// FetchPhase gives a joining control plane the cluster's key, and refuses one that has another.
func FetchPhase() workflow.Phase[Setup] {
	p := setupPhase("fetch the key for encryption at rest", path.Join(config.DefaultCertsDir, atrest.FileName))
	p.Observe = func(ctx context.Context, t *Setup) (workflow.State, error) {
		have, err := atrest.Read(ctx, t.Files, t.File())
		if err != nil || len(have.Keys) == 0 {
			return workflow.Missing, err
		}
		key, err := t.fetch(ctx)
		if err == nil && have.Write != key.Name() {
			err = faults.CodeUnsafe.Fault("this node has other encryption keys than the cluster",
				fmt.Errorf("it would write with %s, and the cluster uses %s", have.Write, key.Name()),
				"move "+t.File()+" away, and run the same command again")
		}
		return workflow.DoneIf(true, err)
	}
	p.Apply = func(ctx context.Context, t *Setup) error {
		key, err := t.fetch(ctx)
		if err != nil {
			return err
		}
		return t.Files.WriteFile(ctx, t.File(), atrest.NewKeyring(key).Encode(), 0o600)
	}
	return p
}

func (t *Setup) fetch(ctx context.Context) (key atrest.Key, err error) {
	file := path.Join(t.Cluster.CertificatesDir, "sa.key")
	if arg, set := config.LastArg(t.Cluster.APIServer.ExtraArgs, "service-account-signing-key-file"); set {
		file = arg.Value
	}
	data, err := t.Files.ReadFile(ctx, file)
	if err != nil {
		return key, fmt.Errorf("read the service account key: %w", err)
	}
	signer, err := certs.ParseKey(data)
	if err != nil {
		return key, fmt.Errorf("read %s: %w", file, err)
	}
	if key, err = atrest.Fetch(ctx, t.API, signer); errors.Is(err, atrest.ErrNotShared) {
		err = faults.CodeFailed.Fault("the cluster encrypts its Secrets, and this node cannot get the key", err,
			"store it again, on a control plane: hactl encryption enable", "check that "+file+" is the same as there")
	}
	return key, err
}
