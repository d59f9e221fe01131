package snapshot

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
)

// Authority reports whether the archive has the certificate of a CA with one of the hashes
// ("sha256:…"), and whether it has its private key. Only the key shows that a node of the
// cluster saved the archive: the certificate is public.
func (c *Content) Authority(pins []string) (hasCert, hasKey bool) {
	for name, data := range c.files {
		list, err := certs.ParseCerts(data)
		if err != nil || !strings.HasSuffix(name, ".crt") {
			continue
		}
		if !slices.ContainsFunc(pins, func(pin string) bool { return strings.EqualFold(pin, certs.Pin(list[0])) }) {
			continue
		}
		hasCert = true
		key, err := certs.ParseKey(c.files[strings.TrimSuffix(name, ".crt")+".key"])
		// ParseKey validates an RSA key, and derives the public part of the others.
		hasKey = hasKey || err == nil && certs.SamePublicKey(key.Public(), list[0].PublicKey)
	}
	return hasCert, hasKey
}
