package bootstrap

import (
	"context"
	"io"
	"path"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
)

// Manifest is what an addon is made of.
type Manifest struct {
	Manifest string `json:"manifest"` // YAML documents
}

// Text writes the documents.
func (m *Manifest) Text(w io.Writer) error {
	_, err := io.WriteString(w, m.Manifest)
	return err
}

// Document says that the text is for kubectl apply.
func (*Manifest) Document() {}

// AddonManifest returns what the one phase of addon that in names would put
// into the cluster. It needs neither a cluster nor a container runtime and
// changes nothing.
func AddonManifest(ctx context.Context, a *app.App, in InitInput, notify func(workflow.Event)) (*Manifest, error) {
	only, err := workflow.Resolve(InitPhases(), in.Only)
	if err != nil {
		return nil, err
	}
	in.Only = only
	m := app.NewMachine(a.Ports, true)
	defer m.Close()
	if err := m.LoadJournal(ctx); err != nil {
		return nil, err
	}
	completeAlone(ctx, m, in, notify)
	c := in.Config
	if err := m.CompleteOffline(ctx, c); err != nil {
		return nil, err
	}
	if c.Cluster.VersionIsLabel() {
		version, err := initVersion(ctx, m, in, c.Cluster.Version, notify)
		if err != nil {
			return nil, err
		}
		c.Cluster.Version = version
	}
	set, err := m.Patches(ctx, c.PatchesDir, notify)
	if err != nil {
		return nil, err
	}
	s := initial(ctx, m, in)
	defer s.PKI.Keys.Close()
	s.patch(set)
	data, err := addons.Manifests(ctx, &s.Addons, path.Base(in.Only[0]))
	if err != nil {
		return nil, err
	}
	return &Manifest{Manifest: string(data)}, nil
}
