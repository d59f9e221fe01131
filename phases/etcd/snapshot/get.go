package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/recreate"
	"github.com/hactl/hactl/internal/node/requirements"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Extraction is the task of `etcd snapshot get`.
type Extraction struct {
	Host  host.Host
	File  string
	Key   sealed.Key
	Query recreate.Query
	// APIServer returns the program of the API server that runs on this machine, or "".
	APIServer func(context.Context) string

	// Stored describes the archive.
	Stored
	Result *recreate.Result

	content *Content
}

// ExtractionPhases lists the phases of `etcd snapshot get`. The caller calls Close afterwards.
func ExtractionPhases() []workflow.Phase[Extraction] {
	return []workflow.Phase[Extraction]{
		{Name: "open", Title: "verify the snapshot and make a temporary copy", Apply: openCopy},
		{Name: "objects", Title: "read the objects", Apply: extractObjects},
	}
}

// Close removes the copy.
func (t *Extraction) Close() {
	if t.content != nil {
		t.content.Close()
	}
}

func openCopy(ctx context.Context, t *Extraction) (err error) {
	if info, err := t.Host.Stat(ctx, t.File); err == nil {
		if err := CheckEviction(ctx, t.Host, disk.Need{Dir: database.ScratchDir, Bytes: withMargin(info.Size)}); err != nil {
			return err
		}
	}
	if t.content, err = OpenAny(ctx, t.Host, t.File, t.Key, ""); err != nil {
		return err
	}
	t.Stored = t.content.Stored
	return nil
}

func extractObjects(ctx context.Context, t *Extraction) error {
	server, _ := staticpod.Read(ctx, t.Host, config.ManifestsDir, roster.APIServer) // nil on other machines
	keys := t.keyring(ctx, server)
	defer keys.plugins.close()
	s := recreate.Source{Prefix: t.prefix(ctx, server), Decrypt: keys.decrypt}
	s.Convert = func(ctx context.Context, list []*recreate.Encoded) error {
		d, err := newDecoder(server, t.APIServer(ctx), t.KubernetesVersion)
		if err != nil {
			return err
		}
		if free, isKnown := requirements.AvailableMiB(ctx, t.Host); isKnown && free < decoderMiB {
			return fmt.Errorf("an API server that decodes them needs %d MiB of memory, and %d are available", decoderMiB, free)
		}
		return d.convert(ctx, list)
	}
	return database.Current(t.content.db, s.Prefix, func(values map[string][]byte) (err error) {
		s.Values = values
		t.Result, err = recreate.Extract(ctx, s, t.Query)
		return err
	})
}

// prefix returns how the keys of the saved cluster begin. A snapshot of an etcd host does not say.
func (t *Extraction) prefix(ctx context.Context, own *corev1.Pod) string {
	saved, _ := staticpod.Read(ctx, t.content.files, config.ManifestsDir, roster.APIServer)
	if server := cmp.Or(saved, own); server != nil {
		if prefix, _ := staticpod.Flag(server, "etcd-prefix"); prefix != "" {
			return path.Join("/", prefix) + "/"
		}
	}
	return registry
}

// keyring decrypts what an API server has stored.
type keyring struct {
	keys    []storageKey
	plugins *plugins
}

// keyring has all keys of the snapshot and of this machine, also those that a rotation has dropped or a removed host has
// left. The sockets of KMS plugins are only this machine's: a snapshot must not choose what root connects to.
func (t *Extraction) keyring(ctx context.Context, server *corev1.Pod) keyring {
	k := keyring{plugins: &plugins{}}
	for _, name := range slices.Sorted(maps.Keys(t.content.files)) {
		k.keys = append(k.keys, storageKeys(t.content.files[name])...)
	}
	// A file that cannot be read shows as objects that cannot be decrypted.
	saved, _ := t.Host.Stat(ctx, atrest.SavedDir)
	for _, name := range saved.Names {
		content, _ := t.Host.ReadHead(ctx, path.Join(atrest.SavedDir, name), maxMounted)
		k.keys = append(k.keys, storageKeys(content)...)
	}
	if server == nil {
		return k
	}
	current, _ := t.Host.ReadHead(ctx, hostFile(server, atrest.Flag), maxMounted)
	history, _ := t.Host.ReadHead(ctx, path.Join(path.Dir(hostFile(server, "client-ca-file")), atrest.HistoryName), maxMounted)
	k.keys = slices.Concat(k.keys, storageKeys(current), storageKeys(history))
	k.plugins = newPlugins(server, providers(current))
	return k
}

func (k keyring) decrypt(ctx context.Context, key string, value []byte) ([]byte, error) {
	o := objects{keys: k.keys}
	plain, provider := o.open(key, value)
	switch {
	case provider == kms:
		return k.plugins.decrypt(ctx, key, value)
	case provider != "" && plain == nil:
		return nil, fmt.Errorf("%w for the provider %.20q", errNoKey, provider)
	}
	return plain, nil
}

var errNoKey = errors.New("neither the snapshot nor this machine has their key")
