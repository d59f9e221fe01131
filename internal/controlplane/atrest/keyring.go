package atrest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// Plain stands in for the name of a key where data is not encrypted.
const Plain = "none"

// fileLimit is the largest key file, in bytes.
const fileLimit = 1 << 20

// Key is a key of the provider secretbox, which authenticates its data and, unlike aesgcm,
// has no limit on the number of writes.
type Key [32]byte

// NewKey returns a random key.
func NewKey() (k Key) {
	_, _ = rand.Read(k[:]) // it never fails
	return k
}

// Name is derived from the key, so equal names mean equal keys.
func (k Key) Name() string { return "hactl-" + certs.Fingerprint(k) }

// Keyring is the content of the key file. An API server with it can always read plain data.
type Keyring struct {
	// Write is the name of the key for new data, or Plain.
	Write string
	Keys  map[string]Key
}

// NewKeyring returns a keyring that writes with the first key, if there is one.
func NewKeyring(keys ...Key) Keyring {
	r := Keyring{Write: Plain, Keys: map[string]Key{}}
	for _, k := range slices.Backward(keys) {
		r.Write, r.Keys[k.Name()] = k.Name(), k
	}
	return r
}

// Reads reports whether the keyring opens data that KeyOf gives this name.
func (r Keyring) Reads(name string) bool {
	_, has := r.Keys[name]
	return has || name == Plain
}

// Names returns the sorted names of the keys.
func (r Keyring) Names() []string { return slices.Sorted(maps.Keys(r.Keys)) }

// Equal reports whether two keyrings read and write alike.
func (r Keyring) Equal(other Keyring) bool {
	return r.Write == other.Write && maps.Equal(r.Keys, other.Keys)
}

const header = `# Written by hactl. Change it only with "hactl encryption".
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
`

// Encode returns the EncryptionConfiguration, whose first provider writes.
func (r Keyring) Encode() []byte {
	others := slices.DeleteFunc(append(r.Names(), Plain), func(name string) bool { return name == r.Write })
	text, previous := []byte(header), Plain
	for _, name := range slices.Insert(others, 0, r.Write) {
		if name == Plain {
			text = append(text, "  - identity: {}\n"...)
			continue
		}
		if previous == Plain {
			text = append(text, "  - secretbox:\n      keys:\n"...)
		}
		key := r.Keys[name]
		text = fmt.Appendf(text, "      - {name: %s, secret: %q}\n", name, base64.StdEncoding.EncodeToString(key[:]))
		previous = name
	}
	return text
}

// ErrEdited means that a key file says something that Encode does not write.
var ErrEdited = errors.New("it was edited, or is damaged")

// Decode is the reverse of Encode, and ignores layout and comments. Its only error is
// ErrEdited, because those of the parser could quote a key.
func Decode(data []byte) (Keyring, error) {
	var file struct {
		Resources []struct {
			Providers []struct {
				Secretbox struct{ Keys []struct{ Secret []byte } }
			}
		}
	}
	if len(data) > fileLimit || yaml.Unmarshal(data, &file) != nil || len(file.Resources) != 1 {
		return Keyring{}, ErrEdited
	}
	r := NewKeyring()
	for i, p := range file.Resources[0].Providers {
		for j, entry := range p.Secretbox.Keys {
			var k Key
			copy(k[:], entry.Secret)
			if r.Keys[k.Name()] = k; i == 0 && j == 0 {
				r.Write = k.Name()
			}
		}
	}
	got, err := yaml.YAMLToJSONStrict(data)
	if want, _ := yaml.YAMLToJSON(r.Encode()); err != nil || !bytes.Equal(got, want) {
		return Keyring{}, ErrEdited
	}
	return r, nil
}

// Read reads a key file. One that does not exist has no keys.
func Read(ctx context.Context, files host.Files, file string) (Keyring, error) {
	data, err := files.ReadHead(ctx, file, fileLimit+1)
	if errors.Is(err, fs.ErrNotExist) {
		return NewKeyring(), nil
	}
	if err != nil {
		return Keyring{}, fmt.Errorf("read the encryption keys: %w", err)
	}
	r, err := Decode(data)
	if err != nil {
		return r, faults.CodeUnsafe.Fault(file+" is not as hactl wrote it", err,
			"keep a copy, and replace it with that of another control plane",
			"or, to manage encryption yourself, give the file another name and set --"+Flag+" with hactl apply")
	}
	return r, nil
}

// KeyOf returns the name of the key of a stored value: Plain, that of a key of hactl,
// or PROVIDER:NAME. The format is k8s:enc:PROVIDER:VERSION:NAME:DATA (k8s.io/apiserver
// v0.37, pkg/server/options/encryptionconfig).
func KeyOf(value []byte) string {
	rest, encrypted := bytes.CutPrefix(value, []byte("k8s:enc:"))
	if !encrypted {
		return Plain
	}
	parts := bytes.SplitN(rest, []byte(":"), 4)
	switch {
	case len(parts) < 4:
		return "unknown"
	case string(parts[0]) == "secretbox" && bytes.HasPrefix(parts[2], []byte("hactl-")):
		return string(parts[2])
	}
	return string(parts[0]) + ":" + string(parts[2])
}
