package snapshot

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/nacl/secretbox"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/faults"
)

const (
	registry = "/registry/"
	// rootCA is the object that has the CA of the cluster for its pods.
	rootCA = registry + "configmaps/kube-system/kube-root-ca.crt"
	// kms is the provider whose keys are outside the cluster.
	kms = "kms"
)

// objects judges what an API server has stored.
type objects struct {
	keys []storageKey
	// all counts the keys of the database, stored the objects, encrypted those that an
	// API server has encrypted, and external those of them that only a KMS can decrypt.
	all, stored, encrypted, external int
	// locked and unreadable are the keys of objects that cannot be decrypted or decoded.
	locked, unreadable []string
	root               []byte // the value of rootCA
}

// storageKey is a key of an EncryptionConfiguration.
type storageKey struct {
	provider, name string
	secret         []byte
}

// visit judges one key of the database.
func (o *objects) visit(key string, value []byte) {
	o.all++
	if !strings.HasPrefix(key, registry) {
		return
	}
	o.stored++
	value, provider := o.open(key, value)
	if provider != "" {
		o.encrypted++
	}
	switch {
	case provider == kms:
		o.external++
		return
	case provider != "" && value == nil:
		o.locked = append(o.locked, key)
		return
	}
	if !isObject(value) {
		o.unreadable = append(o.unreadable, key)
	}
	if key == rootCA {
		o.root = value
	}
}

// open returns the value of a key in clear, and the provider that has encrypted it, "" if it
// is not encrypted. If no key fits, or only a KMS has it, the value is nil.
func (o *objects) open(key string, value []byte) (plain []byte, provider string) {
	parts := bytes.SplitN(value, []byte(":"), 6) // k8s:enc:PROVIDER:VERSION:KEY:DATA
	if len(parts) < 6 || !bytes.HasPrefix(value, []byte("k8s:enc:")) {
		return value, ""
	}
	provider = string(parts[2])
	for _, k := range o.keys {
		if k.provider == provider && k.name == string(parts[4]) {
			if plain = k.decrypt(key, parts[5]); isObject(plain) {
				return plain, provider
			}
		}
	}
	return nil, provider
}

// isObject reports whether a value is an object as API servers store it: in Protobuf,
// CBOR or JSON.
func isObject(value []byte) bool {
	if data, ok := bytes.CutPrefix(value, []byte("k8s\x00")); ok {
		var u runtime.Unknown
		return u.Unmarshal(data) == nil && u.Kind != ""
	}
	var o struct{ Kind string }
	return bytes.HasPrefix(value, []byte("\xd9\xd9\xf7")) || json.Unmarshal(value, &o) == nil && o.Kind != ""
}

// decrypt returns nil if the key does not fit. The formats are those of
// k8s.io/apiserver/pkg/storage/value/encrypt.
func (k storageKey) decrypt(path string, data []byte) []byte {
	if k.provider == "secretbox" {
		if len(data) < 24 || len(k.secret) != 32 {
			return nil
		}
		plain, _ := secretbox.Open(nil, data[24:], (*[24]byte)(data), (*[32]byte)(k.secret))
		return plain
	}
	block, err := aes.NewCipher(k.secret)
	if err != nil {
		return nil
	}
	if k.provider == "aesgcm" {
		gcm, err := cipher.NewGCM(block)
		if err != nil || len(data) < gcm.NonceSize() {
			return nil
		}
		plain, _ := gcm.Open(nil, data[:gcm.NonceSize()], data[gcm.NonceSize():], []byte(path))
		return plain
	}
	if len(data) < 2*aes.BlockSize || len(data)%aes.BlockSize != 0 {
		return nil
	}
	plain := make([]byte, len(data)-aes.BlockSize)
	cipher.NewCBCDecrypter(block, data[:aes.BlockSize]).CryptBlocks(plain, data[aes.BlockSize:])
	padding := int(plain[len(plain)-1])
	if padding == 0 || padding > aes.BlockSize {
		return nil
	}
	return plain[:len(plain)-padding]
}

// provider is one of an EncryptionConfiguration.
type provider struct {
	name string
	Keys []struct {
		Name   string
		Secret []byte
	}
	Name, Endpoint string // of a KMS plugin
}

// providers returns those of an EncryptionConfiguration, none for another file.
func providers(file []byte) (list []provider) {
	var c struct {
		Kind      string
		Resources []struct{ Providers []map[string]provider }
	}
	if yaml.Unmarshal(file, &c) != nil || c.Kind != "EncryptionConfiguration" {
		return nil
	}
	for _, r := range c.Resources {
		for _, all := range r.Providers {
			for name, p := range all {
				p.name = name
				list = append(list, p)
			}
		}
	}
	return list
}

// storageKeys returns the keys of an EncryptionConfiguration, none for another file.
func storageKeys(file []byte) (list []storageKey) {
	for _, p := range providers(file) {
		for _, k := range p.Keys {
			list = append(list, storageKey{p.name, k.Name, k.Secret})
		}
	}
	return list
}

// findings returns what is wrong with the objects.
func (o *objects) findings() (list []faults.Finding) {
	if n := len(o.locked); n > 0 {
		list = append(list, faults.Finding{
			What: fmt.Sprintf("%d objects cannot be decrypted, such as %q", n, slices.Min(o.locked)),
			Why:  "the snapshot does not have the key that the API server encrypted them with",
			Fix:  faults.Words("add the earlier key to the encryption configuration of the API servers, then save another snapshot"),
		})
	}
	if n := len(o.unreadable); n > 0 {
		list = append(list, faults.Finding{
			What: fmt.Sprintf("%d objects cannot be read, such as %q", n, slices.Min(o.unreadable)),
			Why:  "they are not in a format of Kubernetes",
			Fix: faults.Words("see whether the API server can read them: kubectl get --raw /readyz",
				"use an earlier snapshot: hactl etcd snapshot list"),
		})
	}
	return list
}
