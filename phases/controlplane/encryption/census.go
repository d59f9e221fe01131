package encryption

import (
	"context"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/controlplane/atrest"
)

// The directories of the datastore that the phases read, below the API server's prefix.
const (
	Secrets      = "secrets/"
	serverLeases = "masterleases/"
)

// Datastore reads what API servers have stored, past their caches and their decryption.
type Datastore interface {
	// Each visits a directory as it is at the latest revision. Names are relative to it.
	Each(ctx context.Context, dir string, visit func(name string, value []byte)) error
	// Read returns nil if the entry does not exist.
	Read(ctx context.Context, dir, name string) ([]byte, error)
}

// Census lists the stored Secrets as NAMESPACE/NAME, by the name of their key.
type Census map[string][]string

// TakeCensus reads all Secrets in the datastore, and keeps only their names.
func TakeCensus(ctx context.Context, data Datastore) (Census, error) {
	c := Census{}
	return c, data.Each(ctx, Secrets, func(name string, value []byte) {
		key := atrest.KeyOf(value)
		c[key] = append(c[key], name)
	})
}

// Keys returns the sorted names of the keys in use.
func (c Census) Keys() []string { return slices.Sorted(maps.Keys(c)) }

// Unreadable returns the keys in use that ring lacks.
func (c Census) Unreadable(ring atrest.Keyring) []string {
	return slices.DeleteFunc(c.Keys(), ring.Reads)
}

// Without returns the Secrets that are stored with another key than this one.
func (c Census) Without(key string) (names []string) {
	for _, other := range c.Keys() {
		if other != key {
			names = append(names, c[other]...)
		}
	}
	return names
}
