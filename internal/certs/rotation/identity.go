package rotation

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

// ReadIdentity reads the keys that the manifest of this node's API server names.
func ReadIdentity(ctx context.Context, files host.Files) (id Identity, err error) {
	pod, err := staticpod.Read(ctx, files, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return id, err
	}
	read := func(flag string) (crypto.Signer, error) {
		inside, _ := staticpod.Flag(pod, flag)
		file, _ := staticpod.HostPath(pod, inside)
		data, err := files.ReadFile(ctx, file)
		if err != nil {
			return nil, fmt.Errorf("read the API server's --%s: %w", flag, err)
		}
		return certs.ParseKey(data)
	}
	if id.Serving, err = read("tls-private-key-file"); err == nil {
		id.ServiceAccount, err = read("service-account-signing-key-file")
	}
	return id, err
}

// Recipients connects to the API servers and returns their serving keys, by node. Their
// certificates must be from a CA in the PEM bundle ca.
func Recipients(ctx context.Context, dial apiprobe.Dial, servers []Server, ca []byte, now time.Time) (map[string]crypto.PublicKey, error) {
	keys := map[string]crypto.PublicKey{}
	for _, s := range servers {
		chain, err := apiprobe.Shown(ctx, dial, strings.TrimPrefix(s.URL, "https://"), nil)
		if err == nil {
			err = verifyServer(chain, ca, now)
		}
		if err != nil {
			return nil, faults.CodeUnsafe.Fault("new keys cannot be handed to the control plane "+s.Node, err,
				"check its API server with hactl status, then run the same command again")
		}
		keys[s.Node] = chain[0].PublicKey
	}
	return keys, nil
}

func verifyServer(chain []*x509.Certificate, ca []byte, now time.Time) error {
	if strings.HasPrefix(chain[0].Subject.CommonName, "system:node:") { // it can request any host name
		return errors.New("the certificate belongs to a kubelet")
	}
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now, DNSName: config.ServerName}
	o.Roots.AppendCertsFromPEM(ca)
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err
}
