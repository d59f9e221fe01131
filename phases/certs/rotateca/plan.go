package rotateca

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
)

// Key names a key that can be rotated.
type Key string

// The keys.
const (
	ClusterCA      Key = "ca"
	FrontProxyCA   Key = "front-proxy-ca"
	EtcdCA         Key = "etcd-ca"
	ServiceAccount Key = "sa"
)

// Keys returns all keys.
func Keys() []Key { return []Key{ClusterCA, FrontProxyCA, EtcdCA, ServiceAccount} }

// files returns the usual files below a directory. Cert is the public one.
func (k Key) files(dir string) keypair.Files {
	switch k {
	case ServiceAccount:
		return keypair.Files{Cert: dir + "/sa.pub", Key: dir + "/sa.key"}
	case EtcdCA:
		return keypair.Pair(dir + "/etcd/ca")
	}
	return keypair.Pair(dir + "/" + string(k))
}

// anchor is what verifiers trust: the certificate of a CA, or a bare public key.
type anchor struct {
	block  *pem.Block
	cert   *x509.Certificate // nil for a bare key
	public crypto.PublicKey  // nil for a block of another type
}

// parseAnchors returns the blocks of a PEM file.
func parseAnchors(data []byte) (list []anchor) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		a := anchor{block: block}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			a.cert, a.public = cert, cert.PublicKey
		} else if public, err := x509.ParsePKIXPublicKey(block.Bytes); err == nil {
			a.public = public
		}
		list = append(list, a)
	}
	return list
}

func (a anchor) encode() []byte { return pem.EncodeToMemory(a.block) }

// MarshalText implements encoding.TextMarshaler.
func (a anchor) MarshalText() ([]byte, error) { return a.encode(), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *anchor) UnmarshalText(text []byte) error {
	list := parseAnchors(text)
	if len(list) != 1 || list[0].public == nil {
		return errors.New("expected one certificate or public key")
	}
	*a = list[0]
	return nil
}

// sameKey also holds for a renewed certificate of the same CA.
func (a anchor) sameKey(b anchor) bool { return certs.SamePublicKey(a.public, b.public) }

func (a anchor) issued(c *x509.Certificate) bool {
	return a.cert != nil && c != nil && c.CheckSignatureFrom(a.cert) == nil
}

// change is the public part of one key's replacement.
type change struct {
	Key     Key       `json:"key"`
	Anchors [2]anchor `json:"anchors"` // by side
	// Bridge is the new CA, signed by the old one.
	Bridge *anchor `json:"bridge,omitempty"`
}

func (c change) has(a anchor) bool { return slices.ContainsFunc(c.Anchors[:], a.sameKey) }

// plan is the public part of a rotation. It never changes.
type plan struct {
	id      string // its hash
	changes []change
}

func parsePlan(text string) (*plan, error) {
	sum := sha256.Sum256([]byte(text))
	p := &plan{id: hex.EncodeToString(sum[:])}
	if err := json.Unmarshal([]byte(text), &p.changes); err != nil {
		return nil, err
	}
	if len(p.changes) == 0 {
		return nil, errors.New("it names no key")
	}
	for _, c := range p.changes {
		misfit := func(a anchor) bool { return a.public == nil || (a.cert == nil) != (c.Key == ServiceAccount) }
		if !slices.Contains(Keys(), c.Key) || slices.ContainsFunc(c.Anchors[:], misfit) || c.Bridge != nil && misfit(*c.Bridge) {
			return nil, fmt.Errorf("the entry %.40q is not valid", c.Key)
		}
	}
	return p, nil
}

func (p *plan) keys() (list []Key) {
	for _, c := range p.changes {
		list = append(list, c.Key)
	}
	return list
}

func (p *plan) find(k Key) (change, bool) {
	if i := slices.Index(p.keys(), k); i >= 0 {
		return p.changes[i], true
	}
	return change{}, false
}

func (p *plan) has(k Key) bool { return slices.Contains(p.keys(), k) }

// affectsPods reports whether pods and kubelets use any of the keys.
func (p *plan) affectsPods() bool { return p.has(ClusterCA) || p.has(ServiceAccount) }

// trustsOther reports whether PEM data has a key of the other side than the signer.
func (p *plan) trustsOther(data []byte, signer side) bool {
	list := parseAnchors(data)
	return slices.ContainsFunc(p.changes, func(c change) bool { return slices.ContainsFunc(list, c.Anchors[signer.other()].sameKey) })
}

// bundle returns a file of trusted anchors as a stage needs it: the signer takes the place of
// either side. Unrelated anchors stay, and so does a file that has neither side.
func (p *plan) bundle(data []byte, s stage) []byte {
	before := parseAnchors(data)
	list := slices.Clone(before)
	for _, c := range p.changes {
		at := slices.IndexFunc(list, c.has)
		if at < 0 {
			continue
		}
		want := []anchor{c.Anchors[s.signer()], c.Anchors[s.signer().other()]}
		if s.final() {
			want = want[:1]
		}
		for i := range want { // the host may have renewed its certificate
			if own := slices.IndexFunc(list, want[i].sameKey); own >= 0 {
				want[i] = list[own]
			}
		}
		list = slices.Insert(slices.DeleteFunc(list, c.has), at, want...)
		if s == finish {
			list = withoutIssuers(list, c.Anchors[oldKey])
		}
	}
	if slices.EqualFunc(before, list, func(a, b anchor) bool { return a.block == b.block }) {
		return data
	}
	var out []byte
	for _, a := range list {
		out = append(out, a.encode()...)
	}
	return out
}

// withoutIssuers removes the CAs above an intermediate one. They would keep it trusted.
func withoutIssuers(list []anchor, of anchor) []anchor {
	for {
		i := slices.IndexFunc(list, func(a anchor) bool { return a.issued(of.cert) })
		if i < 0 {
			return list
		}
		of = list[i]
		list = slices.DeleteFunc(list, of.sameKey)
	}
}
