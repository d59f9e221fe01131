package upgrade

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	encryptionFlag = "encryption-provider-config"
	// encryptionLimit is how much of an EncryptionConfiguration is read, in bytes.
	encryptionLimit = 1 << 20
)

// encryption is what an EncryptionConfiguration (apiserver.config.k8s.io/v1) says about keys.
type encryption struct {
	Resources []struct {
		Providers []provider `json:"providers"`
	} `json:"resources"`
}

// provider has one entry, by the type of the provider.
type provider map[string]struct {
	Name string `json:"name"` // of a KMS plugin
	Keys []struct {
		Name   string `json:"name"`
		Secret string `json:"secret"`
	} `json:"keys"`
}

type encryptionKey struct{ kind, name, secret string }

// keys returns the keys in their order; the provider identity has none.
func (p provider) keys() []encryptionKey {
	var list []encryptionKey
	for kind, settings := range p {
		if settings.Name != "" {
			list = append(list, encryptionKey{kind: kind, name: settings.Name})
		}
		for _, k := range settings.Keys {
			list = append(list, encryptionKey{kind, k.Name, k.Secret})
		}
	}
	return list
}

// encryptionKeys returns the keys with which an API server writes, and all with which it reads.
func encryptionKeys(ctx context.Context, files host.Files, pod *corev1.Pod) (writes, reads []encryptionKey) {
	inside, _ := staticpod.Flag(pod, encryptionFlag)
	file, mounted := staticpod.HostPath(pod, inside)
	if !mounted {
		return nil, nil
	}
	var e encryption
	data, err := files.ReadHead(ctx, file, encryptionLimit)
	if err != nil || yaml.Unmarshal(data, &e) != nil {
		return nil, nil // no API server starts with it
	}
	for _, r := range e.Resources {
		for i, p := range r.Providers {
			keys := p.keys()
			if i == 0 && len(keys) > 0 {
				writes = append(writes, keys[0])
			}
			reads = append(reads, keys...)
		}
	}
	return writes, reads
}

// keepsKeys refuses an API server that could not decrypt what the current one writes.
func keepsKeys(ctx context.Context, files host.Files, now, next *corev1.Pod) error {
	needed, _ := encryptionKeys(ctx, files, now)
	_, available := encryptionKeys(ctx, files, next)
	for _, key := range needed {
		if !slices.Contains(available, key) {
			return faults.CodeUnsafe.Fault("the new API server could not read the data that is encrypted at rest",
				fmt.Errorf("it would not have the %s key %q", textfile.Foreign(key.kind), key.name),
				"keep --"+encryptionFlag+", its volume and that key",
				"to end encryption, first make identity the first provider and rewrite all encrypted objects")
		}
	}
	return nil
}
