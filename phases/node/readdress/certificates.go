package readdress

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"path"
	"slices"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// certificateFiles returns the certificates that can name this node's address.
func (t *Task) certificateFiles(ctx context.Context) []string {
	var list []string
	for _, name := range []string{"apiserver", "etcd/server", "etcd/peer"} {
		list = append(list, path.Join(t.CertDir, name+".crt"))
	}
	for _, component := range staticpods.Components() {
		pod, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, component)
		if err != nil {
			continue
		}
		for _, flag := range []string{"tls-cert-file", "cert-file", "peer-cert-file"} {
			if file, mounted := staticpod.HostPath(pod, membership.PodFlags(pod)(flag)); mounted {
				list = append(list, file)
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// certificates returns the reissued certificates.
func (t *Task) certificates(ctx context.Context) (list []host.Content, err error) {
	for _, file := range t.certificateFiles(ctx) {
		data, err := t.reissue(ctx, file)
		if err != nil {
			return nil, err
		}
		if data != nil {
			list = append(list, host.Content{Path: file, Data: data})
		}
	}
	// The cluster works without this one. If it cannot be reissued, Leftovers names it.
	serving, _ := t.Kubelet.ServingPair(ctx, t.Host)
	if data, _ := t.reissue(ctx, serving); data != nil {
		list = append(list, host.Content{Path: serving, Data: data})
	}
	return list, nil
}

// reissue returns a file whose certificate has the new address instead of the old one, nil if it
// needs no change. The key stays, so that no interruption can leave a mismatched pair.
func (t *Task) reissue(ctx context.Context, file string) ([]byte, error) {
	data, err := t.read(ctx, file)
	if err != nil || data == nil {
		return nil, err
	}
	chain, err := certs.ParseCerts(data)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	old := chain[0]
	// A peer is known by the address that others dial, and by the one from which it connects.
	bridges := t.Change.Bridged && file != path.Join(t.CertDir, "apiserver.crt")
	addresses, hasNew := t.Change.addressesAfter(old.IPAddresses, bridges)
	if slices.EqualFunc(addresses, old.IPAddresses, net.IP.Equal) {
		return nil, nil
	}
	ca := t.issuer(ctx, old)
	switch {
	case t.Now().After(old.NotAfter):
		return nil, faults.CodePreflight.Fault(file+" has expired", nil,
			"renew the files first: systemctl stop kubelet; hactl certs renew all", again)
	case ca.Key == nil && hasNew:
		return nil, nil
	case ca.Key == nil:
		return nil, faults.CodePreflight.Fault("this node cannot sign "+file+" for the new address", certs.ErrExternalCA,
			"replace it with a certificate from its CA that also names "+t.To.String(), again)
	}
	template := *old
	template.SerialNumber, template.SignatureAlgorithm = nil, x509.UnknownSignatureAlgorithm
	template.IPAddresses = addresses
	der, err := x509.CreateCertificate(rand.Reader, &template, ca.Cert, old.PublicKey, ca.Key)
	if err != nil {
		return nil, fmt.Errorf("sign %s: %w", file, err)
	}
	var out []byte
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if bytes.Equal(block.Bytes, old.Raw) {
			block.Bytes = der
		}
		out = append(out, pem.EncodeToMemory(block)...)
	}
	return out, nil
}

// addressesAfter returns those that a certificate needs, and whether it has all the new ones already. A new address
// takes the place of the old one, because the first address of a certificate counts as the host's own.
func (c Change) addressesAfter(have []net.IP, keepOld bool) (after []net.IP, hasNew bool) {
	add := func(ip net.IP) {
		if !slices.ContainsFunc(after, ip.Equal) {
			after = append(after, ip)
		}
	}
	hasNew = true
	for _, ip := range have {
		next := net.ParseIP(c.replace(ip.String()))
		hasNew = hasNew && slices.ContainsFunc(have, next.Equal)
		add(next)
		if keepOld || !c.outdates(ip.String()) {
			add(ip)
		}
	}
	return after, hasNew
}

// issuer returns the CA of this node that signed a certificate, zero if none did.
func (t *Task) issuer(ctx context.Context, c *x509.Certificate) certs.Pair {
	for _, name := range []string{"ca", "etcd/ca"} {
		ca, _ := keypair.Load(keypair.From(ctx, t.Host), keypair.Pair(path.Join(t.CertDir, name)))
		if ca.Cert != nil && c.CheckSignatureFrom(ca.Cert) == nil {
			return ca
		}
	}
	return certs.Pair{}
}
